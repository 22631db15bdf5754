# The audit took a shadow that looks at another cluster for one that takes it over.
seed: 7000147
end: 300s
speed: {poll: 5s, call: 12ms, call_max: 244ms, restart: 5182ms}
providers:
  alpha: {appears: 3s, boots: 15s, stops: 3s, renames: false, groups: false, knows_nodes: false, sets_up: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 20s, upscaling_speed: 5.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, limits: {resources: {CPU: 14}}, pools: {r1: {provider: alpha, resources: {CPU: 2}, min: 1, max: 4, template: {boot: 6s}, price: 0.30}, r2: {provider: alpha, resources: {CPU: 1, GPU: 2}, min: 0, max: 4, template: {boot: 3s}, price: 0.20, schedule: {peak: {min: 2, from: "13:48", lasts: 2min}}}, r3: {provider: alpha, resources: {CPU: 2}, min: 0, max: 5, template: {boot: 10s}, price: 0.34, schedule: {peak: {min: 2, from: "13:47", lasts: 2min}}}}}
timeline:
  - {at: 191s, event: mistake, workload: ray, kind: copied_store, lasts: 177s}
