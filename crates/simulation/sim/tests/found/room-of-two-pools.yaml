# While machines of a full pool ended, its demand went to another pool, and the rest of it was forgotten until the
# next plan.
seed: 1067
end: 300s
speed: {poll: 5s, call: 21ms, call_max: 324ms, restart: 4696ms}
providers:
  alpha: {appears: 0s, boots: 8s, stops: 3s, renames: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 28s, upscaling_speed: 5.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 1, GPU: 1}, min: 1, max: 4, template: {boot: 5s}}, r2: {provider: alpha, resources: {CPU: 2}, min: 0, max: 3, template: {boot: 9s}}}}
timeline:
  - {at: 163s, event: placement_group, strategy: STRICT_SPREAD, count: 4, shape: {CPU: 1}, lasts: 54s}
  - {at: 156s, event: tasks, count: 4, shape: {CPU: 2}, lasts: 78s}
  - {at: 59719ms, event: never_join, workload: ray, count: 2}
