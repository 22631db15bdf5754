# Pods of an outdated node were to move to another outdated node, which was drained as well.
seed: 1506
end: 300s
speed: {poll: 5s, call: 14ms, call_max: 2135ms, restart: 3788ms}
providers:
  alpha: {appears: 1s, boots: 16s, stops: 10s, renames: false}
  beta: {appears: 1s, boots: 18s, stops: 9s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 58s, unready: 47s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 1, max: 4, template: {boot: 9s}}, k2: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 4, template: {boot: 5s}}}}
timeline:
  - {at: 62s, event: pods, app: app1, replicas: 5, requests: {cpu: 250m, memory: 1Gi, pods: 1}}
  - {at: 77027ms, event: remove_pool, pool: k1, rename: new-k1}
