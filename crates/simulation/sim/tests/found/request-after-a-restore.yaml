# A request that came after the store was restored was dropped as outdated.
seed: 22531
end: 300s
speed: {poll: 5s, call: 9ms, call_max: 2250ms, restart: 743ms}
providers:
  alpha: {appears: 1s, boots: 14s, stops: 10s, renames: false}
  beta: {appears: 3s, boots: 20s, stops: 0s, renames: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 0, max: 3, template: {boot: 2s}}, p2: {provider: alpha, min: 0, max: 4, template: {boot: 2s}}}}
timeline:
  - {at: 109s, event: query, workers: 3, lasts: 62s}
  - {at: 231s, event: query, workers: 7, lasts: 25s}
  - {at: 210428ms, event: calls, call: list, fault: slow, by: 35s, times: 3}
  - {at: 97057ms, event: never_join, workload: polars, count: 2}
  - {at: 286155ms, event: restart, records: old, age: 90s, late_calls: false}
