# The pools were full of lost nodes, and a second plan launched more.
seed: 5354
end: 300s
speed: {poll: 5s, call: 43ms, call_max: 2394ms, restart: 2892ms}
providers:
  alpha: {appears: 1s, boots: 5s, stops: 7s, renames: true}
  beta: {appears: 3s, boots: 12s, stops: 4s, renames: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 39s, upscaling_speed: 0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 2}, min: 0, max: 4, template: {boot: 10s}}, r2: {provider: beta, resources: {CPU: 2, GPU: 1}, min: 1, max: 2, template: {boot: 4s}}}}
timeline:
  - {at: 205s, event: placement_group, strategy: SPREAD, count: 2, shape: {CPU: 2, GPU: 1}, lasts: 60s}
  - {at: 219s, event: tasks, count: 4, shape: {CPU: 1}, lasts: 103s}
  - {at: 7s, event: placement_group, strategy: STRICT_SPREAD, count: 2, shape: {CPU: 2}, lasts: 95s}
  - {at: 105008ms, event: replace_head, down: 2s, nodes: never, after: 2s}
  - {at: 270307ms, event: replace_head, down: 8s, nodes: new, after: 7s}
  - {at: 27718ms, event: never_join, workload: ray, count: 2}
