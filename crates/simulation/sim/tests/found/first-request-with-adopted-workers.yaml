# A starting worker was terminated at the first request, although a query waited for it.
seed: 104170
end: 300s
speed: {poll: 5s, call: 11ms, call_max: 1043ms, restart: 2979ms}
providers:
  alpha: {appears: 2s, boots: 16s, stops: 0s, renames: false, groups: true, knows_nodes: false, sets_up: false}
workloads:
  ray: {kind: ray, policy: {scoring: ray-exact, idle_timeout: 22s, upscaling_speed: 0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 4}, min: 1, max: 2, template: {boot: 2s}}, r2: {provider: alpha, resources: {CPU: 4, GPU: 1}, min: 0, max: 5, template: {boot: 10s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 1, max: 2, template: {boot: 7s}}, p2: {provider: alpha, min: 0, max: 2, template: {boot: 5s}}}}
timeline:
  - {at: 33s, event: query, workers: 2, lasts: 102s}
  - {at: 6490ms, event: calls, call: list, fault: partial, by: 21s, times: 4}
