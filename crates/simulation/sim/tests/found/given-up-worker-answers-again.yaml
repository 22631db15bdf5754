# A worker that had been given up answered again, got a query, and was terminated when its provider could again.
seed: 7008155
end: 300s
speed: {poll: 5s, call: 44ms, call_max: 1460ms, restart: 2338ms}
providers:
  alpha: {appears: 1s, boots: 12s, stops: 4s, renames: false, groups: false, knows_nodes: false, sets_up: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 3, template: {boot: 10s}}, p2: {provider: alpha, min: 0, max: 2, template: {boot: 6s}}}}
timeline:
  - {at: 276s, event: query, workers: 2, lasts: 111s}
  - {at: 4s, event: query, workers: 2, lasts: 108s}
  - {at: 172s, event: query, workers: 1, lasts: 66s}
  - {at: 102s, event: query, workers: 5, lasts: 107s}
  - {at: 142654ms, event: silence, workload: polars, lasts: 48s}
  - {at: 114715ms, event: silence, workload: polars, lasts: 27s}
  - {at: 176s, event: mistake, workload: polars, kind: cannot_shrink, lasts: 122s}
