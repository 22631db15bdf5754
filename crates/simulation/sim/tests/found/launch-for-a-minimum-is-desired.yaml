# `desired` left out a launch for a minimum, so the scheduler never asked for fewer workers.
seed: 691
end: 300s
speed: {poll: 5s, call: 31ms, call_max: 1827ms, restart: 906ms}
providers:
  alpha: {appears: 0s, boots: 0s, stops: 1s, renames: false}
  beta: {appears: 2s, boots: 19s, stops: 8s, renames: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 0, max: 3, template: {boot: 6s}}, p2: {provider: beta, min: 0, max: 4, template: {boot: 7s}}}}
timeline:
  - {at: 140s, event: query, workers: 3, lasts: 34s}
  - {at: 289s, event: query, workers: 1, lasts: 79s}
  - {at: 232s, event: query, workers: 3, lasts: 76s}
  - {at: 13397ms, event: outage, lasts: 21s}
  - {at: 130384ms, event: outage, lasts: 29s}
  - {at: 251941ms, event: reclaim, pool: p2, notice: 39s}
  - {at: 82543ms, event: bounds, pool: p2, min: 1, max: 3}
  - {at: 155590ms, event: store, fault: full, lasts: 14s}
  - {at: 259910ms, event: restart, records: old, age: 12s, late_calls: false}
