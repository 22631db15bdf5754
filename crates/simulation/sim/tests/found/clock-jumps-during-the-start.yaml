# A clock that was set forward while the store was being read made a starting node time out.
seed: 1796
end: 300s
speed: {poll: 5s, call: 20ms, call_max: 2069ms, restart: 3269ms}
providers:
  alpha: {appears: 0s, boots: 15s, stops: 4s, renames: false}
workloads:
  ray: {kind: ray, policy: {scoring: ray-exact, idle_timeout: 27s, upscaling_speed: 0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 1}, min: 0, max: 2, template: {boot: 10s}}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 24s, unready: 57s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 5, template: {boot: 10s}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 2, template: {boot: 9s}}, k3: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.23, min: 0, max: 4, template: {boot: 8s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 3, template: {boot: 2s}}}}
timeline:
  - {at: 110s, event: tasks, count: 2, shape: {CPU: 1}, lasts: 73s}
  - {at: 210s, event: placement_group, strategy: STRICT_PACK, count: 2, shape: {CPU: 1}, lasts: 80s}
  - {at: 76s, event: pods, app: app1, replicas: 2, requests: {cpu: 2000m, memory: 1Gi, pods: 1}, job: true}
  - {at: 240s, event: pods, app: app2, replicas: 1, requests: {cpu: 500m, memory: 1Gi, pods: 1}, min_available: 0}
  - {at: 21s, event: query, workers: 1, lasts: 80s}
  - {at: 227s, event: query, workers: 1, lasts: 16s}
  - {at: 43s, event: query, workers: 2, lasts: 22s}
  - {at: 217473ms, event: calls, call: launch, fault: late, by: 31s, times: 1}
  - {at: 78582ms, event: calls, call: launch, fault: lost, by: 28s, times: 4}
  - {at: 46715ms, event: bad_records, workload: ray, lasts: 34s}
  - {at: 71829ms, event: remove_pool, pool: p1, rename: new-p1}
  - {at: 178161ms, event: restart, records: nothing, late_calls: false}
  - {at: 260742ms, event: restart, records: all, late_calls: false}
  - {at: 91094ms, event: pause, lasts: 45s}
  - {at: 266806ms, event: clock, forward: 2min}
