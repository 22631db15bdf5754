# A busy worker lost its protection because it was not listed when the scheduler named it.
seed: 4149
end: 300s
speed: {poll: 5s, call: 4ms, call_max: 1722ms, restart: 5632ms}
providers:
  alpha: {appears: 2s, boots: 6s, stops: 5s, renames: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 17s, upscaling_speed: 1.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 1}, min: 0, max: 2, template: {boot: 7s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 5, template: {boot: 3s}}}}
timeline:
  - {at: 151s, event: tasks, count: 2, shape: {CPU: 1}, lasts: 77s}
  - {at: 179s, event: query, workers: 2, lasts: 103s}
  - {at: 115s, event: query, workers: 4, lasts: 17s}
  - {at: 117s, event: query, workers: 4, lasts: 37s}
  - {at: 102s, event: query, workers: 4, lasts: 27s}
  - {at: 138983ms, event: calls, call: launch, fault: failed, by: 37s, times: 2}
  - {at: 257105ms, event: calls, call: list, fault: partial, by: 13s, times: 3}
  - {at: 247659ms, event: silence, workload: polars, lasts: 23s}
  - {at: 143526ms, event: silence, workload: ray, lasts: 16s}
