# A restart undid the correction for a clock jump, and a busy worker was terminated early.
seed: 33534
end: 300s
speed: {poll: 5s, call: 37ms, call_max: 1858ms, restart: 203ms}
providers:
  beta: {appears: 3s, boots: 7s, stops: 6s, renames: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 1, max: 5, template: {boot: 5s}}, p2: {provider: beta, min: 0, max: 2, template: {boot: 9s}}}}
timeline:
  - {at: 14s, event: query, workers: 6, lasts: 42s}
  - {at: 41433ms, event: reclaim, pool: p2, notice: 42s}
  - {at: 68982ms, event: restart, records: all, late_calls: false}
  - {at: 47215ms, event: clock, forward: 1h}
