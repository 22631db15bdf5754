# After the clock was set back, nodes that never joined a Kubernetes cluster were not given up, because their
# provider's clock was ahead.
seed: 344
end: 300s
speed: {poll: 5s, call: 47ms, call_max: 2390ms, restart: 5845ms}
providers:
  alpha: {appears: 3s, boots: 10s, stops: 10s, renames: false}
  beta: {appears: 1s, boots: 18s, stops: 0s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 27s, unready: 73s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 3, template: {boot: 10s}}, k2: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 2, template: {boot: 6s}}, k3: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.43, min: 1, max: 2, template: {boot: 10s}}}}
timeline:
  - {at: 129s, event: pods, app: app0, replicas: 6, requests: {cpu: 3600m, memory: 1Gi, pods: 1}}
  - {at: 239s, event: pods, app: app1, replicas: 2, requests: {cpu: 900m, memory: 1Gi, pods: 1}}
  - {at: 170348ms, event: never_join, workload: kubernetes, count: 2}
  - {at: 223663ms, event: clock, back: 1h}
