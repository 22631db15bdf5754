# A busy Polars worker was terminated before its announced end, because Ostler's clock was an hour ahead.
seed: 231
end: 300s
speed: {poll: 5s, call: 14ms, call_max: 661ms, restart: 5446ms}
providers:
  alpha: {appears: 2s, boots: 2s, stops: 6s, renames: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 5, template: {boot: 1s}}, p2: {provider: alpha, min: 1, max: 2, template: {boot: 10s}}, p3: {provider: alpha, min: 1, max: 3, template: {boot: 8s}}}}
timeline:
  - {at: 127s, event: query, workers: 7, lasts: 32s}
  - {at: 178303ms, event: reclaim, pool: p1, notice: 53s}
  - {at: 83118ms, event: reclaim, pool: p2, notice: 29s}
  - {at: 65170ms, event: never_join, workload: polars, count: 1}
  - {at: 51296ms, event: restart, records: old, age: 109s, late_calls: false}
  - {at: 129134ms, event: clock, forward: 1h}
