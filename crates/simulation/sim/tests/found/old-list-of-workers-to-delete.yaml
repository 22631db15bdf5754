# Workers were deleted minutes after the request, although requests had been missed since.
seed: 8925
end: 300s
speed: {poll: 5s, call: 19ms, call_max: 2142ms, restart: 4137ms}
providers:
  alpha: {appears: 1s, boots: 15s, stops: 6s, renames: true}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 3, template: {boot: 1s}}, p2: {provider: alpha, min: 0, max: 4, template: {boot: 10s}}, p3: {provider: alpha, min: 0, max: 4, template: {boot: 10s}}}}
timeline:
  - {at: 263s, event: query, workers: 9, lasts: 89s}
  - {at: 25s, event: query, workers: 9, lasts: 69s}
  - {at: 167931ms, event: outage, lasts: 29s}
  - {at: 195900ms, event: outage, lasts: 22s}
  - {at: 281143ms, event: pause, lasts: 43s}
  - {at: 212230ms, event: pause, lasts: 86s}
