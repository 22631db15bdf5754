# With ray-exact, idle nodes of a removed node type stayed for ever.
seed: 8241
end: 300s
speed: {poll: 5s, call: 44ms, call_max: 1500ms, restart: 3459ms}
providers:
  alpha: {appears: 1s, boots: 9s, stops: 3s, renames: false}
workloads:
  ray: {kind: ray, policy: {scoring: ray-exact, max_workers: 4, idle_timeout: 25s, upscaling_speed: 5.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 2, GPU: 1}, min: 0, max: 4, template: {boot: 2s}}, r2: {provider: alpha, resources: {CPU: 2}, min: 1, max: 5, template: {boot: 3s}}, r3: {provider: alpha, resources: {CPU: 4, GPU: 1}, min: 1, max: 3, template: {boot: 6s}}}}
timeline:
  - {at: 248s, event: tasks, count: 2, shape: {CPU: 1}, lasts: 78s}
  - {at: 149s, event: placement_group, strategy: SPREAD, count: 2, shape: {CPU: 2, GPU: 1}, lasts: 66s}
  - {at: 206557ms, event: replace_head, down: 8s, nodes: never, after: 3s}
  - {at: 260082ms, event: remove_pool, pool: r1}
