# After the clock was set back, a machine that never joined was not given up, because its provider's clock was ahead.
seed: 984
end: 300s
speed: {poll: 5s, call: 0ms, call_max: 1780ms, restart: 2194ms}
providers:
  alpha: {appears: 2s, boots: 7s, stops: 9s, renames: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 23s, upscaling_speed: 5.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 2, GPU: 1}, min: 0, max: 3, template: {boot: 4s}}, r2: {provider: alpha, resources: {CPU: 1}, min: 0, max: 5, template: {boot: 9s}}, r3: {provider: alpha, resources: {CPU: 4}, min: 0, max: 5, template: {boot: 2s}}}}
timeline:
  - {at: 117s, event: tasks, count: 1, shape: {CPU: 1, GPU: 1}, lasts: 52s}
  - {at: 101474ms, event: refuse, pool: r1, error: out_of_capacity, lasts: 47s}
  - {at: 142425ms, event: never_join, workload: ray, count: 2}
  - {at: 95494ms, event: clock, back: 1h}
