# A STRICT_SPREAD group took the machine that a STRICT_PACK group needed, so another was launched.
seed: 953
end: 300s
speed: {poll: 5s, call: 32ms, call_max: 2252ms, restart: 3070ms}
providers:
  alpha: {appears: 0s, boots: 11s, stops: 6s, renames: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 10s, upscaling_speed: 5.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 2}, min: 0, max: 2, template: {boot: 9s}}, r2: {provider: alpha, resources: {CPU: 1, GPU: 1}, min: 0, max: 2, template: {boot: 1s}}}}
timeline:
  - {at: 33s, event: placement_group, strategy: STRICT_SPREAD, count: 2, shape: {CPU: 1}, lasts: 90s}
  - {at: 57s, event: placement_group, strategy: STRICT_PACK, count: 2, shape: {CPU: 1}, lasts: 60s}
  - {at: 121950ms, event: replace_head, down: 6s, nodes: never, after: 2s}
