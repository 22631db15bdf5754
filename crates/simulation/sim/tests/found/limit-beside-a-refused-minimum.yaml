# The goal kept room under a limit for the minimum of a refused pool. Launches took that room, and the goal then rose.
seed: 9600272
end: 300s
speed: {poll: 5s, call: 44ms, call_max: 796ms, restart: 3177ms}
providers:
  alpha: {appears: 2s, boots: 15s, stops: 2s, renames: true, groups: false, knows_nodes: false, sets_up: false}
  beta: {appears: 3s, boots: 10s, stops: 10s, renames: false, groups: false, knows_nodes: false, sets_up: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, limits: {per_hour: 0.75}, pools: {p1: {provider: beta, min: 0, max: 3, template: {boot: 7s}, price: 0.33}, p2: {provider: alpha, min: 0, max: 5, template: {boot: 1s}, price: 0.12}, any-polars: {provider: alpha, min: 0, max: 5, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}]}}}
timeline:
  - {at: 137s, event: query, workers: 5, lasts: 63s}
  - {at: 57794ms, event: bounds, pool: p1, min: 1, max: 5}
  - {at: 17s, event: mistake, workload: polars, kind: wrong_account, lasts: 183s}
