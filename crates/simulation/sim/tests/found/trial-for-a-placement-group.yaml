# A pool was tried for a placement group, but the launch was booked as one for tasks.
seed: 7000004
end: 300s
speed: {poll: 5s, call: 47ms, call_max: 2408ms, restart: 5842ms}
providers:
  alpha: {appears: 0s, boots: 2s, stops: 8s, renames: false, groups: false, knows_nodes: false, sets_up: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 17s, upscaling_speed: 0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 4}, min: 0, max: 5, template: {boot: 3s}}, r2: {provider: alpha, resources: {CPU: 4}, min: 0, max: 4, template: {boot: 3s}}}}
timeline:
  - {at: 34s, event: tasks, count: 1, shape: {CPU: 3}, lasts: 56s}
  - {at: 269s, event: placement_group, strategy: STRICT_SPREAD, count: 1, shape: {CPU: 3}, lasts: 92s}
  - {at: 36873ms, event: refuse, pool: r1, error: quota, lasts: 44s}
  - {at: 164287ms, event: never_join, workload: ray, count: 1}
  - {at: 2474ms, event: never_join, workload: ray, count: 1}
  - {at: 86s, event: odd_nodes, pool: r1, count: 2, resources: {cpu: 2}}
