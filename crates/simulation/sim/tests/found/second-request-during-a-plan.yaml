# A plan deleted a worker that a waiting request kept, because the plan before it had already given way to a request.
seed: 2432
end: 300s
speed: {poll: 5s, call: 38ms, call_max: 2377ms, restart: 2345ms}
providers:
  alpha: {appears: 3s, boots: 4s, stops: 3s, renames: false}
  beta: {appears: 1s, boots: 17s, stops: 10s, renames: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 34s, upscaling_speed: 0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: beta, resources: {CPU: 4}, min: 0, max: 4, template: {boot: 8s}, price: 0.47}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 50s, unready: 67s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false, budgets: {few: {nodes: 1}}}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 1, max: 2, template: {boot: 8s}, labels: {zone: b}, headroom: {count: 1, shape: {cpu: 500m}}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 4, template: {boot: 4s}, labels: {zone: a}}, k3: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.13, min: 0, max: 5, template: {boot: 6s}, labels: {zone: b}, headroom: {count: 1, shape: {cpu: 500m}}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 4, template: {boot: 3s}, price: 0.42}, p2: {provider: beta, min: 0, max: 5, template: {boot: 3s}, price: 0.48}, p3: {provider: alpha, min: 0, max: 4, template: {boot: 5s}, price: 0.35}}}
timeline:
  - {at: 29s, event: tasks, count: 4, shape: {CPU: 1}, lasts: 8s}
  - {at: 153s, event: tasks, count: 2, shape: {CPU: 3}, lasts: 62s}
  - {at: 174s, event: query, workers: 2, lasts: 53s}
  - {at: 68s, event: query, workers: 4, lasts: 14s}
  - {at: 96s, event: query, workers: 7, lasts: 12s}
  - {at: 100683ms, event: replace_head, down: 5s, nodes: never, after: 3s}
  - {at: 132023ms, event: replace_head, down: 9s, nodes: new, after: 3s}
  - {at: 97764ms, event: never_join, workload: kubernetes, count: 1}
  - {at: 133966ms, event: silence, workload: kubernetes, lasts: 9s}
  - {at: 125721ms, event: not_ready, percent: 100, lasts: 133s}
  - {at: 26111ms, event: not_ready, percent: 100, lasts: 12s}
  - {at: 86776ms, event: not_ready, percent: 100, lasts: 38s}
  - {at: 59262ms, event: store, fault: unsure, lasts: 29s}
  - {at: 161704ms, event: store, fault: locked, lasts: 23s}
  - {at: 143548ms, event: clock, forward: 5s}
