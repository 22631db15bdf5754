# A node of an older configuration went although its pool was at its minimum, and the next one was launched only by
# the following plan.
seed: 1044
end: 300s
speed: {poll: 5s, call: 50ms, call_max: 2058ms, restart: 4723ms}
providers:
  alpha: {appears: 2s, boots: 1s, stops: 3s, renames: false}
  beta: {appears: 1s, boots: 10s, stops: 0s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 23s, unready: 55s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 1, max: 3, template: {boot: 8s}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 5, template: {boot: 6s}}}}
timeline:
  - {at: 178759ms, event: outdate, pool: k1}
