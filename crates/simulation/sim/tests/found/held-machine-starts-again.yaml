# A held machine counted as starting again once the start timeout had doubled.
seed: 5016
end: 300s
speed: {poll: 5s, call: 34ms, call_max: 1547ms, restart: 5571ms}
providers:
  alpha: {appears: 3s, boots: 10s, stops: 10s, renames: false, groups: false, knows_nodes: true, sets_up: false}
  beta: {appears: 2s, boots: 1s, stops: 4s, renames: false, groups: false, knows_nodes: true, sets_up: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 23s, upscaling_speed: 1.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, limits: {resources: {CPU: 8}}, pools: {r1: {provider: alpha, resources: {CPU: 2}, min: 1, max: 5, template: {boot: 5s}, price: 0.48}, r2: {provider: alpha, resources: {CPU: 1}, min: 0, max: 4, template: {boot: 5s}, price: 0.38}, r3: {provider: beta, resources: {CPU: 1}, min: 0, max: 2, template: {boot: 3s}, price: 0.44}}}
timeline:
  - {at: 35s, event: tasks, count: 4, shape: {CPU: 1}, lasts: 38s}
  - {at: 93s, event: tasks, count: 4, shape: {CPU: 1}, lasts: 94s}
  - {at: 7405ms, event: never_join, workload: ray, count: 2}
  - {at: 205585ms, event: clock, back: 1h}
  - {at: 17s, event: mistake, workload: ray, kind: wrong_cluster, lasts: 176s}
  - {at: 24s, event: restart, records: nothing}
