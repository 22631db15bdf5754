# Polars workers that a listing left out were launched again, and the surplus was terminated as a query started.
seed: 445
end: 300s
speed: {poll: 5s, call: 38ms, call_max: 1965ms, restart: 3516ms}
providers:
  alpha: {appears: 2s, boots: 15s, stops: 3s, renames: false}
workloads:
  ray: {kind: ray, policy: {max_workers: 5, idle_timeout: 9s, upscaling_speed: 5.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 4}, min: 0, max: 3, template: {boot: 10s}}, r2: {provider: alpha, resources: {CPU: 1}, min: 0, max: 4, template: {boot: 2s}}, r3: {provider: alpha, resources: {CPU: 2}, min: 1, max: 3, template: {boot: 5s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 1, max: 3, template: {boot: 2s}}, p2: {provider: alpha, min: 0, max: 2, template: {boot: 10s}}}}
timeline:
  - {at: 55s, event: query, workers: 1, lasts: 105s}
  - {at: 221s, event: query, workers: 4, lasts: 88s}
  - {at: 91s, event: query, workers: 4, lasts: 34s}
  - {at: 102225ms, event: calls, call: list, fault: failed, by: 2s, times: 3}
  - {at: 147295ms, event: calls, call: list, fault: partial, by: 14s, times: 4}
  - {at: 30801ms, event: replace_head, down: 5s, nodes: never, after: 1s}
