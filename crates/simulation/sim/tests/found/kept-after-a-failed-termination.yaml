# A worker got a query after its termination had failed, and every plan was dropped.
seed: 16399
end: 300s
speed: {poll: 5s, call: 48ms, call_max: 1201ms, restart: 1217ms}
providers:
  alpha: {appears: 2s, boots: 10s, stops: 3s, renames: true}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 1, max: 2, template: {boot: 9s}}}}
timeline:
  - {at: 3s, event: query, workers: 2, lasts: 104s}
  - {at: 185s, event: query, workers: 2, lasts: 65s}
  - {at: 75s, event: query, workers: 2, lasts: 21s}
  - {at: 94698ms, event: calls, call: terminate, fault: failed, by: 3s, times: 4}
  - {at: 27694ms, event: reclaim, pool: p1, notice: 35s}
  - {at: 137733ms, event: reclaim, pool: p1, notice: 18s}
  - {at: 177574ms, event: pause, lasts: 13s}
