# A node of a removed pool was not counted, and one launch too many was queued.
seed: 619
end: 300s
speed: {poll: 5s, call: 47ms, call_max: 933ms, restart: 5697ms}
providers:
  alpha: {appears: 0s, boots: 5s, stops: 5s, renames: false}
workloads:
  ray: {kind: ray, policy: {max_workers: 5, idle_timeout: 38s, upscaling_speed: 0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 1, GPU: 1}, min: 0, max: 2, template: {boot: 10s}}, r2: {provider: alpha, resources: {CPU: 1}, min: 1, max: 5, template: {boot: 5s}}}}
timeline:
  - {at: 72s, event: tasks, count: 1, shape: {CPU: 1, GPU: 1}, lasts: 105s}
  - {at: 248s, event: tasks, count: 4, shape: {CPU: 1}, lasts: 115s}
  - {at: 196s, event: tasks, count: 2, shape: {CPU: 1}, lasts: 80s}
  - {at: 139308ms, event: remove_pool, pool: r1}
