# The retry of a request for more workers terminated a silent one.
seed: 94941
end: 300s
speed: {poll: 5s, call: 35ms, call_max: 1646ms, restart: 1055ms}
providers:
  alpha: {appears: 2s, boots: 19s, stops: 8s, renames: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 40s, upscaling_speed: 0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 4}, min: 0, max: 3, template: {boot: 9s}}, r2: {provider: alpha, resources: {CPU: 2}, min: 1, max: 5, template: {boot: 5s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 1, max: 3, template: {boot: 9s}}, p2: {provider: alpha, min: 0, max: 2, template: {boot: 3s}}, p3: {provider: alpha, min: 0, max: 3, template: {boot: 9s}}}}
timeline:
  - {at: 290s, event: query, workers: 2, lasts: 104s}
  - {at: 190s, event: query, workers: 5, lasts: 76s}
  - {at: 280s, event: query, workers: 6, lasts: 17s}
  - {at: 204899ms, event: calls, call: list, fault: partial, by: 37s, times: 2}
  - {at: 246930ms, event: silence, workload: polars, lasts: 48s}
  - {at: 273858ms, event: store, fault: unsure, lasts: 10s}
