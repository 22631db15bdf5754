# The check of the bounds compared times of two different clocks.
seed: 3944
end: 300s
speed: {poll: 5s, call: 30ms, call_max: 1698ms, restart: 624ms}
providers:
  alpha: {appears: 0s, boots: 19s, stops: 2s, renames: false}
  beta: {appears: 3s, boots: 2s, stops: 2s, renames: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 0, max: 2, template: {boot: 5s}}, p2: {provider: alpha, min: 1, max: 3, template: {boot: 6s}}}}
timeline:
  - {at: 77s, event: query, workers: 3, lasts: 45s}
  - {at: 243s, event: query, workers: 4, lasts: 74s}
  - {at: 244s, event: query, workers: 4, lasts: 59s}
  - {at: 141149ms, event: outage, lasts: 27s}
  - {at: 14219ms, event: bounds, pool: p1, min: 0, max: 1}
  - {at: 251587ms, event: bounds, pool: p2, min: 0, max: 0}
  - {at: 22742ms, event: restart, records: old, age: 9s, late_calls: true}
  - {at: 8186ms, event: clock, forward: 1h}
