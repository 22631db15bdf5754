# A node that was not ready had a successor, and was to be ended under its pods before `unready` had passed.
seed: 25769
end: 300s
speed: {poll: 5s, call: 14ms, call_max: 1318ms, restart: 1570ms}
providers:
  alpha: {appears: 1s, boots: 7s, stops: 7s, renames: true}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 48s, unready: 53s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true, budgets: {few: {nodes: 1}}}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 5, template: {boot: 1s}}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 0, max: 4, template: {boot: 1s}}}}
timeline:
  - {at: 55s, event: pods, app: app2, replicas: 4, requests: {cpu: 500m, memory: 1Gi, pods: 1}}
  - {at: 112648ms, event: not_ready, percent: 1, lasts: 177s}
  - {at: 144s, event: operator, action: cap, pool: k2, max: 0, lasts: 12s}
