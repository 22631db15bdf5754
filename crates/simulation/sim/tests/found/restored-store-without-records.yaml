# A store from before the first launch was restored, and its ids were used again.
seed: 30887
end: 300s
speed: {poll: 5s, call: 5ms, call_max: 1393ms, restart: 5487ms}
providers:
  alpha: {appears: 0s, boots: 2s, stops: 1s, renames: false}
  beta: {appears: 0s, boots: 5s, stops: 8s, renames: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 30s, upscaling_speed: 0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 1}, min: 0, max: 3, template: {boot: 7s}}, r2: {provider: alpha, resources: {CPU: 1}, min: 0, max: 5, template: {boot: 1s}}, r3: {provider: beta, resources: {CPU: 1}, min: 0, max: 2, template: {boot: 5s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 1, max: 5, template: {boot: 10s}}, p2: {provider: beta, min: 0, max: 3, template: {boot: 7s}}}}
timeline:
  - {at: 18s, event: placement_group, strategy: SPREAD, count: 2, shape: {CPU: 1}, lasts: 15s}
  - {at: 96151ms, event: outage, lasts: 18s}
  - {at: 211026ms, event: outage, lasts: 42s}
  - {at: 16868ms, event: never_join, workload: ray, count: 2}
  - {at: 61202ms, event: restart, records: nothing, late_calls: true}
  - {at: 131459ms, event: restart, records: old, age: 111s, late_calls: true}
  - {at: 132167ms, event: pause, lasts: 78s}
  - {at: 166744ms, event: pause, lasts: 82s}
