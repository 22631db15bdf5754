# A launch was requested before the maximum was lowered, but seemed to be newer, because the clock had been set back.
seed: 9702231
end: 300s
speed: {poll: 5s, call: 38ms, call_max: 2266ms, restart: 5242ms}
providers:
  alpha: {appears: 2s, boots: 19s, stops: 3s, renames: false, groups: false, knows_nodes: false, sets_up: false}
  beta: {appears: 3s, boots: 10s, stops: 6s, renames: false, groups: false, knows_nodes: false, sets_up: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 0, max: 2, template: {boot: 4s}}, p2: {provider: alpha, min: 0, max: 5, template: {boot: 7s}}, p3: {provider: beta, min: 0, max: 5, template: {boot: 5s}}, any-polars: {provider: beta, min: 1, max: 6, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge, r6a.2xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot]}]}}}
timeline:
  - {at: 43s, event: query, workers: 3, lasts: 104s}
  - {at: 42s, event: query, workers: 10, lasts: 106s}
  - {at: 218671ms, event: bounds, pool: p2, min: 1, max: 4}
  - {at: 165854ms, event: clock, back: 1h}
  - {at: 52s, event: mistake, workload: polars, kind: copied_store, lasts: 156s}
