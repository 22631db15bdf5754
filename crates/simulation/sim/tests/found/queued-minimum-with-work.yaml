# A queued launch for a minimum was withdrawn although work had its place there, and its successors exceeded the limit.
seed: 21247
end: 300s
speed: {poll: 5s, call: 19ms, call_max: 909ms, restart: 4448ms}
providers:
  alpha: {appears: 0s, boots: 9s, stops: 10s, renames: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 20s, upscaling_speed: 5.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, limits: {per_hour: 1.75}, pools: {r1: {provider: alpha, resources: {CPU: 1, GPU: 2}, min: 0, max: 5, template: {boot: 4s}, price: 0.48}, r2: {provider: alpha, resources: {CPU: 2}, min: 1, max: 4, template: {boot: 4s}, price: 0.46}}}
timeline:
  - {at: 142s, event: tasks, count: 4, shape: {CPU: 2}, lasts: 80s}
  - {at: 258s, event: placement_group, strategy: STRICT_SPREAD, count: 2, shape: {CPU: 1}, lasts: 19s}
  - {at: 265886ms, event: outdate, pool: r2}
  - {at: 79669ms, event: pause, lasts: 114s}
