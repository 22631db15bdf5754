# A node that had never been ready could not be terminated. It was taken back, and counted toward the minimum.
seed: 9702931
end: 300s
speed: {poll: 5s, call: 4ms, call_max: 2352ms, restart: 1075ms}
providers:
  alpha: {appears: 3s, boots: 4s, stops: 6s, renames: false, may_omit_machines: true, groups: false, knows_nodes: false, sets_up: true}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 41s, unready: 46s, delay_after_add: 20s, delay_after_failure: 30s, move_cost: 1s, consolidate: true}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 2, template: {boot: 8s}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 1, max: 4, template: {boot: 9s}}, k3: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.13, min: 0, max: 5, template: {boot: 2s}}}}
timeline:
  - {at: 112309ms, event: outage, lasts: 27s}
  - {at: 12566ms, event: never_join, workload: kubernetes, count: 2}
  - {at: 114s, event: mistake, workload: kubernetes, kind: cannot_shrink, lasts: 124s}
