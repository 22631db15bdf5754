# With ray-exact, a queued launch that an adopted machine had put above a limit stayed for ever.
seed: 25092
end: 300s
speed: {poll: 5s, call: 5ms, call_max: 2006ms, restart: 1872ms}
providers:
  alpha: {appears: 2s, boots: 5s, stops: 7s, renames: false}
workloads:
  ray: {kind: ray, policy: {scoring: ray-exact, max_workers: 7, idle_timeout: 28s, upscaling_speed: 1.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, limits: {resources: {CPU: 4}}, pools: {r1: {provider: alpha, resources: {CPU: 4}, min: 0, max: 3, template: {boot: 2s}, price: 0.18}}}
timeline:
  - {at: 32s, event: tasks, count: 4, shape: {CPU: 3}, lasts: 22s}
  - {at: 64018ms, event: outage, lasts: 21s}
  - {at: 134092ms, event: bounds, pool: r1, min: 1, max: 4}
  - {at: 81739ms, event: restart, records: nothing, late_calls: true}
