# A node that started during a failed drain was noticed one plan late.
seed: 67
end: 300s
speed: {poll: 5s, call: 33ms, call_max: 871ms, restart: 5351ms}
providers:
  alpha: {appears: 0s, boots: 10s, stops: 6s, renames: false}
  beta: {appears: 1s, boots: 12s, stops: 7s, renames: false}
workloads:
  ray: {kind: ray, policy: {max_workers: 5, idle_timeout: 7s, upscaling_speed: 5.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: beta, resources: {CPU: 4, GPU: 1}, min: 0, max: 3, template: {boot: 3s}}}}
timeline:
  - {at: 0s, event: tasks, count: 4, shape: {CPU: 1}, lasts: 57s}
  - {at: 6s, event: placement_group, strategy: STRICT_SPREAD, count: 4, shape: {CPU: 3}, lasts: 74s}
  - {at: 2291ms, event: refuse, pool: r1, error: denied, lasts: 34s}
  - {at: 80920ms, event: replace_head, down: 8s, nodes: new, after: 1s}
  - {at: 17137ms, event: bounds, pool: r1, min: 0, max: 4}
  - {at: 78695ms, event: bounds, pool: r1, min: 0, max: 1}
  - {at: 22834ms, event: store, fault: full, lasts: 23s}
