# A request was stored but answered with an error, and its workers were deleted after the scheduler had taken them back.
seed: 102502
end: 300s
speed: {poll: 5s, call: 42ms, call_max: 2111ms, restart: 5747ms}
providers:
  alpha: {appears: 3s, boots: 4s, stops: 0s, renames: true, groups: false, knows_nodes: false, sets_up: false}
  beta: {appears: 1s, boots: 10s, stops: 6s, renames: false, groups: false, knows_nodes: true, sets_up: true}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 60s, unready: 53s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true, budgets: {slow: {nodes: 1, within: 60s}}}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 3, template: {boot: 1s}}, k2: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 1, max: 5, template: {boot: 9s}, headroom: {count: 1, shape: {cpu: 500m}}}, k3: {provider: beta, resources: {cpu: 2, memory: 16Gi}, price: 0.23, min: 0, max: 5, template: {boot: 7s}, headroom: {count: 1, shape: {cpu: 500m}}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 5, template: {boot: 6s}}, p2: {provider: alpha, min: 0, max: 4, template: {boot: 10s}}, p3: {provider: alpha, min: 0, max: 4, template: {boot: 1s}}}}
timeline:
  - {at: 170s, event: pods, app: app1, replicas: 4, requests: {cpu: 1000m, memory: 1Gi, pods: 1}, job: true}
  - {at: 50s, event: pods, app: app0, replicas: 1, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 4s, event: query, workers: 10, lasts: 84s}
  - {at: 55s, event: query, workers: 11, lasts: 42s}
  - {at: 79s, event: query, workers: 5, lasts: 46s}
  - {at: 234s, event: query, workers: 12, lasts: 26s}
  - {at: 235s, event: query, workers: 6, lasts: 75s}
  - {at: 59772ms, event: calls, call: launch, fault: late, by: 30s, times: 4}
  - {at: 44267ms, event: calls, call: launch, fault: lost, by: 26s, times: 3}
  - {at: 209771ms, event: calls, call: list, fault: partial, by: 19s, times: 1}
  - {at: 215816ms, event: calls, call: list, fault: slow, by: 15s, times: 4}
  - {at: 126457ms, event: never_join, workload: kubernetes, count: 2}
  - {at: 71803ms, event: never_join, workload: kubernetes, count: 2}
  - {at: 53537ms, event: silence, workload: polars, lasts: 8s}
  - {at: 27827ms, event: bounds, pool: k1, min: 0, max: 4}
  - {at: 221279ms, event: store, fault: unsure, lasts: 23s}
  - {at: 169568ms, event: store, fault: full, lasts: 12s}
  - {at: 6426ms, event: restart, records: all, late_calls: true}
  - {at: 64s, event: mistake, workload: polars, kind: cannot_shrink, lasts: 199s}
