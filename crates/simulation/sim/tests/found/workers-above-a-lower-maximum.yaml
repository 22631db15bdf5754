# The scheduler was told the new maximum as the number of workers, and so never asked for fewer.
seed: 296
end: 300s
speed: {poll: 5s, call: 43ms, call_max: 962ms, restart: 3567ms}
providers:
  alpha: {appears: 3s, boots: 20s, stops: 1s, renames: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 3, template: {boot: 9s}}}}
timeline:
  - {at: 130s, event: query, workers: 3, lasts: 100s}
  - {at: 220500ms, event: bounds, pool: p1, min: 1, max: 1}
