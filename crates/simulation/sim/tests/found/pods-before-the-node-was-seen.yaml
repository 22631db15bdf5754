# A node whose machine was about to be taken away got pods in the moment in which Ostler terminated it as one without
# a node.
seed: 830
end: 300s
speed: {poll: 5s, call: 24ms, call_max: 1612ms, restart: 4547ms}
providers:
  beta: {appears: 1s, boots: 8s, stops: 10s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 53s, unready: 67s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 1, max: 4, template: {boot: 3s}}}}
timeline:
  - {at: 17s, event: pods, app: app0, replicas: 2, requests: {cpu: 250m, memory: 1Gi, pods: 1}}
  - {at: 16306ms, event: reclaim, pool: k1, notice: 43s}
