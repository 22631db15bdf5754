# An old copy of the store gave out an id again while the provider that had its machine could not be listed.
seed: 965
end: 300s
speed: {poll: 5s, call: 8ms, call_max: 1783ms, restart: 5245ms}
providers:
  alpha: {appears: 3s, boots: 3s, stops: 3s, renames: false}
  beta: {appears: 0s, boots: 9s, stops: 6s, renames: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 27s, upscaling_speed: 5.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 4}, min: 1, max: 5, template: {boot: 6s}}, r2: {provider: beta, resources: {CPU: 1, GPU: 1}, min: 0, max: 3, template: {boot: 6s}}, r3: {provider: beta, resources: {CPU: 1}, min: 0, max: 2, template: {boot: 5s}}}}
timeline:
  - {at: 266s, event: placement_group, strategy: STRICT_SPREAD, count: 2, shape: {CPU: 1, GPU: 1}, lasts: 94s}
  - {at: 142080ms, event: outage, lasts: 32s}
  - {at: 246227ms, event: outage, lasts: 26s}
  - {at: 161466ms, event: outage, lasts: 55s}
  - {at: 153217ms, event: reclaim, pool: r1, notice: 27s}
  - {at: 256733ms, event: restart, records: old, age: 65s, late_calls: true}
