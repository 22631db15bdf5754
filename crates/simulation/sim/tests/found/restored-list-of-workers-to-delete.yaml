# A restored store brought back an old list of workers to delete.
seed: 9596
end: 300s
speed: {poll: 5s, call: 23ms, call_max: 1696ms, restart: 539ms}
providers:
  alpha: {appears: 0s, boots: 10s, stops: 8s, renames: true}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 1, max: 5, template: {boot: 1s}}}}
timeline:
  - {at: 68s, event: query, workers: 5, lasts: 14s}
  - {at: 173s, event: query, workers: 1, lasts: 111s}
  - {at: 150s, event: query, workers: 2, lasts: 36s}
  - {at: 151220ms, event: outage, lasts: 35s}
  - {at: 226291ms, event: restart, records: old, age: 58s, late_calls: true}
