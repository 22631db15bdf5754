# A launch for a minimum made a ready worker look spare.
seed: 1918
end: 300s
speed: {poll: 5s, call: 37ms, call_max: 634ms, restart: 2757ms}
providers:
  alpha: {appears: 3s, boots: 7s, stops: 4s, renames: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 1, max: 3, template: {boot: 8s}}, p2: {provider: alpha, min: 0, max: 5, template: {boot: 7s}}, p3: {provider: alpha, min: 1, max: 3, template: {boot: 3s}}}}
timeline:
  - {at: 183s, event: query, workers: 6, lasts: 19s}
  - {at: 197111ms, event: bounds, pool: p2, min: 1, max: 1}
