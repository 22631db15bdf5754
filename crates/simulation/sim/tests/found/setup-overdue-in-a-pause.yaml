# A setup timed out by an observation from before its node had joined.
seed: 13261
end: 300s
speed: {poll: 5s, call: 15ms, call_max: 2366ms, restart: 4845ms}
providers:
  alpha: {appears: 0s, boots: 8s, stops: 2s, renames: false, groups: false, knows_nodes: true, sets_up: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 34s, upscaling_speed: 0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, limits: {per_hour: 2.00}, pools: {r1: {provider: alpha, resources: {CPU: 2}, min: 1, max: 4, template: {boot: 7s}, price: 0.22}}}
timeline:
  - {at: 73s, event: placement_group, strategy: SPREAD, count: 1, shape: {CPU: 1}, lasts: 33s}
  - {at: 46s, event: request_resources, count: 2, shape: {CPU: 2}, lasts: 96s}
  - {at: 94769ms, event: reclaim, pool: r1, notice: 9s}
  - {at: 71032ms, event: pause, lasts: 56s}
