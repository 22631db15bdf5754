# The retry of a request for more workers was taken for a request for fewer.
seed: 65892
end: 300s
speed: {poll: 5s, call: 37ms, call_max: 1579ms, restart: 3085ms}
providers:
  alpha: {appears: 1s, boots: 11s, stops: 7s, renames: false}
  beta: {appears: 1s, boots: 2s, stops: 7s, renames: true}
workloads:
  ray: {kind: ray, policy: {scoring: ray-exact, idle_timeout: 14s, upscaling_speed: 1.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: beta, resources: {CPU: 4}, min: 0, max: 3, template: {boot: 9s}}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 48s, unready: 51s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 5, template: {boot: 6s}}, k2: {provider: beta, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 0, max: 3, template: {boot: 4s}}, k3: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.13, min: 0, max: 3, template: {boot: 9s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 1, max: 4, template: {boot: 9s}}}}
timeline:
  - {at: 49s, event: tasks, count: 2, shape: {CPU: 1}, lasts: 48s}
  - {at: 9s, event: request_resources, count: 2, shape: {CPU: 3}, lasts: 41s}
  - {at: 83s, event: tasks, count: 2, shape: {CPU: 3}, lasts: 95s}
  - {at: 45s, event: query, workers: 4, lasts: 12s}
  - {at: 148s, event: query, workers: 3, lasts: 18s}
  - {at: 123701ms, event: not_ready, percent: 100, lasts: 42s}
  - {at: 82232ms, event: bounds, pool: k1, min: 1, max: 1}
  - {at: 137035ms, event: store, fault: locked, lasts: 21s}
  - {at: 37873ms, event: restart, records: old, age: 117s, late_calls: false}
