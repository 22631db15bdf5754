# A node that joined before its machine was listed counted twice, so a launch was planned into room that did not exist.
seed: 301161
end: 300s
speed: {poll: 5s, call: 19ms, call_max: 1072ms, restart: 888ms}
providers:
  alpha: {appears: 0s, boots: 20s, stops: 3s, renames: false}
  beta: {appears: 3s, boots: 18s, stops: 10s, renames: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 28s, upscaling_speed: 1.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, limits: {per_hour: 1.00}, pools: {r1: {provider: alpha, resources: {CPU: 4}, min: 0, max: 5, template: {boot: 4s}, price: 0.43}, r2: {provider: beta, resources: {CPU: 1}, min: 1, max: 3, template: {boot: 5s}, price: 0.12}}}
timeline:
  - {at: 68s, event: tasks, count: 2, shape: {CPU: 1}, lasts: 81s}
  - {at: 141s, event: tasks, count: 4, shape: {CPU: 1}, lasts: 73s}
  - {at: 180s, event: placement_group, strategy: SPREAD, count: 4, shape: {CPU: 1}, lasts: 83s}
  - {at: 177s, event: tasks, count: 2, shape: {CPU: 1}, lasts: 76s}
  - {at: 159613ms, event: calls, call: list, fault: slow, by: 26s, times: 2}
  - {at: 151934ms, event: calls, call: list, fault: slow, by: 29s, times: 1}
  - {at: 40960ms, event: silence, workload: ray, lasts: 38s}
