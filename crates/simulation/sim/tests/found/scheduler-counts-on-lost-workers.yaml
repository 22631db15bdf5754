# After the store was lost, workers that the scheduler had been told of ended and were not replaced.
seed: 234
end: 300s
speed: {poll: 5s, call: 34ms, call_max: 1880ms, restart: 4150ms}
providers:
  beta: {appears: 2s, boots: 8s, stops: 9s, renames: true}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 0, max: 3, template: {boot: 7s}}}}
timeline:
  - {at: 86s, event: query, workers: 3, lasts: 100s}
  - {at: 59410ms, event: never_join, workload: polars, count: 2}
  - {at: 190105ms, event: restart, records: old, age: 87s, late_calls: false}
  - {at: 138952ms, event: restart, records: all, late_calls: false}
  - {at: 204175ms, event: pause, lasts: 65s}
  - {at: 83783ms, event: pause, lasts: 99s}
