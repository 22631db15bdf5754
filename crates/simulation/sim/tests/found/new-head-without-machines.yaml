# A new head counted as another cluster before the old one was tried, so machines that never joined were held.
seed: 885
end: 300s
speed: {poll: 5s, call: 6ms, call_max: 911ms, restart: 4188ms}
providers:
  alpha: {appears: 1s, boots: 8s, stops: 5s, renames: false, groups: true, knows_nodes: false, sets_up: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 10s, upscaling_speed: 1.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 2}, min: 0, max: 3, template: {boot: 7s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 2, template: {boot: 4s}}, p2: {provider: alpha, min: 0, max: 3, template: {boot: 1s}}}}
timeline:
  - {at: 233s, event: tasks, count: 4, shape: {CPU: 1}, lasts: 36s}
  - {at: 1547ms, event: replace_head, down: 6s, nodes: same, after: 4s}
  - {at: 85233ms, event: never_join, workload: ray, count: 2}
  - {at: 51s, event: mistake, workload: polars, kind: cannot_shrink, lasts: 230s}
