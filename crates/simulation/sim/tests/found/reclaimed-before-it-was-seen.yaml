# A Polars worker whose machine was about to be taken away was ended before Ostler knew that it was up, and had a
# query.
seed: 539
end: 300s
speed: {poll: 5s, call: 23ms, call_max: 1832ms, restart: 3234ms}
providers:
  alpha: {appears: 1s, boots: 12s, stops: 0s, renames: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 4, template: {boot: 9s}}, p2: {provider: alpha, min: 0, max: 2, template: {boot: 6s}}, p3: {provider: alpha, min: 0, max: 2, template: {boot: 1s}}}}
timeline:
  - {at: 204s, event: query, workers: 1, lasts: 120s}
  - {at: 17s, event: query, workers: 5, lasts: 79s}
  - {at: 3441ms, event: calls, call: launch, fault: lost, by: 29s, times: 3}
  - {at: 114858ms, event: calls, call: list, fault: slow, by: 1s, times: 4}
  - {at: 133468ms, event: calls, call: list, fault: slow, by: 32s, times: 2}
  - {at: 252526ms, event: reclaim, pool: p2, notice: 35s}
  - {at: 146636ms, event: bounds, pool: p2, min: 1, max: 1}
  - {at: 64907ms, event: pause, lasts: 74s}
