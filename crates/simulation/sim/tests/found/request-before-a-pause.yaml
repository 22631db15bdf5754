# A plan from before a pause deleted a worker that had a query by then.
seed: 8026
end: 300s
speed: {poll: 5s, call: 8ms, call_max: 2229ms, restart: 805ms}
providers:
  alpha: {appears: 3s, boots: 1s, stops: 6s, renames: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 38s, upscaling_speed: 0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 1, GPU: 1}, min: 1, max: 5, template: {boot: 9s}}, r2: {provider: alpha, resources: {CPU: 4, GPU: 1}, min: 0, max: 2, template: {boot: 6s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 5, template: {boot: 8s}}, p2: {provider: alpha, min: 1, max: 5, template: {boot: 2s}}}}
timeline:
  - {at: 242s, event: query, workers: 9, lasts: 30s}
  - {at: 83s, event: query, workers: 6, lasts: 59s}
  - {at: 154s, event: query, workers: 9, lasts: 87s}
  - {at: 169556ms, event: kill, pool: p1}
  - {at: 67288ms, event: pause, lasts: 56s}
  - {at: 233131ms, event: pause, lasts: 40s}
