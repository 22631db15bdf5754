# A restored store used an id again, for another pool.
seed: 86704
end: 300s
speed: {poll: 5s, call: 22ms, call_max: 941ms, restart: 4402ms}
providers:
  alpha: {appears: 0s, boots: 10s, stops: 2s, renames: false}
  beta: {appears: 0s, boots: 17s, stops: 3s, renames: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 30s, upscaling_speed: 1.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: beta, resources: {CPU: 2}, min: 1, max: 4, template: {boot: 6s}}, r2: {provider: alpha, resources: {CPU: 2}, min: 0, max: 4, template: {boot: 4s}}, r3: {provider: beta, resources: {CPU: 4}, min: 1, max: 2, template: {boot: 10s}}}}
timeline:
  - {at: 51s, event: placement_group, strategy: PACK, count: 3, shape: {CPU: 2}, lasts: 70s}
  - {at: 25499ms, event: calls, call: launch, fault: late, by: 33s, times: 1}
  - {at: 40464ms, event: bounds, pool: r3, min: 0, max: 0}
  - {at: 45265ms, event: bounds, pool: r2, min: 1, max: 4}
  - {at: 49293ms, event: restart, records: old, age: 36s, late_calls: false}
