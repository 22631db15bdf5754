# A worker that missed its probes was terminated just as a new query started on it.
seed: 11574
end: 300s
speed: {poll: 5s, call: 7ms, call_max: 69ms, restart: 2671ms}
providers:
  alpha: {appears: 1s, boots: 0s, stops: 9s, renames: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 5, template: {boot: 3s}}, p2: {provider: alpha, min: 0, max: 3, template: {boot: 8s}}}}
timeline:
  - {at: 121s, event: query, workers: 5, lasts: 28s}
  - {at: 33s, event: query, workers: 2, lasts: 56s}
  - {at: 89887ms, event: silence, workload: polars, lasts: 38s}
