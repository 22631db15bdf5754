# The scheduler was told of a worker that was about to be taken away, and was not replaced.
seed: 13135
end: 300s
speed: {poll: 5s, call: 15ms, call_max: 760ms, restart: 2542ms}
providers:
  alpha: {appears: 0s, boots: 10s, stops: 9s, renames: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 2, template: {boot: 2s}}}}
timeline:
  - {at: 267s, event: query, workers: 2, lasts: 102s}
  - {at: 258s, event: query, workers: 1, lasts: 42s}
  - {at: 200s, event: query, workers: 1, lasts: 19s}
  - {at: 279s, event: query, workers: 1, lasts: 100s}
  - {at: 262635ms, event: reclaim, pool: p1, notice: 48s}
  - {at: 297214ms, event: restart, records: old, age: 100s, late_calls: false}
