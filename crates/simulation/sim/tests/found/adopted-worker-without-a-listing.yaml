# While the listing failed, an adopted worker lost its name, and with it its protection.
seed: 7461
end: 300s
speed: {poll: 5s, call: 20ms, call_max: 351ms, restart: 5463ms}
providers:
  alpha: {appears: 3s, boots: 14s, stops: 1s, renames: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 1, max: 2, template: {boot: 8s}}}}
timeline:
  - {at: 25s, event: query, workers: 2, lasts: 23s}
  - {at: 60s, event: query, workers: 1, lasts: 111s}
  - {at: 137901ms, event: calls, call: list, fault: failed, by: 7s, times: 2}
  - {at: 92437ms, event: silence, workload: polars, lasts: 56s}
  - {at: 29752ms, event: restart, records: old, age: 102s, late_calls: false}
