# A copied store moved on when a listing left out the original's worker, and then took that worker for its own.
seed: 8001165
end: 300s
speed: {poll: 5s, call: 2ms, call_max: 87ms, restart: 3519ms}
providers:
  alpha: {appears: 2s, boots: 14s, stops: 6s, renames: false, groups: false, knows_nodes: false, sets_up: true}
  beta: {appears: 1s, boots: 1s, stops: 8s, renames: false, groups: false, knows_nodes: true, sets_up: true}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 0, max: 3, template: {boot: 4s}}, p2: {provider: beta, min: 1, max: 5, template: {boot: 7s}}, any-polars: {provider: alpha, min: 0, max: 6, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge, r6a.2xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot]}]}}}
timeline:
  - {at: 112s, event: query, workers: 1, lasts: 112s}
  - {at: 151734ms, event: calls, call: list, fault: partial, by: 28s, times: 4}
  - {at: 53019ms, event: kill, pool: p2}
  - {at: 52004ms, event: silence, workload: polars, lasts: 24s}
  - {at: 37175ms, event: remove_pool, pool: p2}
  - {at: 71s, event: mistake, workload: polars, kind: copied_store, lasts: 119s}
