# A Polars worker with a notice was terminated under its query, because an earlier request had not kept it.
seed: 487
end: 300s
speed: {poll: 5s, call: 16ms, call_max: 443ms, restart: 1166ms}
providers:
  alpha: {appears: 2s, boots: 1s, stops: 8s, renames: false}
  beta: {appears: 3s, boots: 11s, stops: 9s, renames: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 18s, upscaling_speed: 5.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: beta, resources: {CPU: 1}, min: 0, max: 3, template: {boot: 10s}}, r2: {provider: alpha, resources: {CPU: 4}, min: 0, max: 5, template: {boot: 8s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 1, max: 2, template: {boot: 4s}}}}
timeline:
  - {at: 94s, event: tasks, count: 3, shape: {CPU: 1}, lasts: 57s}
  - {at: 138s, event: tasks, count: 3, shape: {CPU: 1}, lasts: 102s}
  - {at: 174s, event: query, workers: 2, lasts: 68s}
  - {at: 152849ms, event: reclaim, pool: p1, notice: 15s}
  - {at: 172217ms, event: reclaim, pool: p1, notice: 51s}
  - {at: 140103ms, event: store, fault: locked, lasts: 3s}
