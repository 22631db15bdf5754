# A launch counted on the room of a node that could not be drained yet.
seed: 26
end: 300s
speed: {poll: 5s, call: 49ms, call_max: 2378ms, restart: 3316ms}
providers:
  alpha: {appears: 0s, boots: 2s, stops: 10s, renames: false}
  beta: {appears: 1s, boots: 10s, stops: 5s, renames: true}
workloads:
  ray: {kind: ray, policy: {max_workers: 4, idle_timeout: 21s, upscaling_speed: 1.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 4}, min: 0, max: 5, template: {boot: 4s}}, r2: {provider: beta, resources: {CPU: 1}, min: 1, max: 4, template: {boot: 2s}}, r3: {provider: alpha, resources: {CPU: 2}, min: 0, max: 5, template: {boot: 6s}}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 46s, unready: 50s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 2, template: {boot: 9s}}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 1, max: 2, template: {boot: 6s}}, k3: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.43, min: 1, max: 5, template: {boot: 1s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 0, max: 4, template: {boot: 6s}}}}
timeline:
  - {at: 113s, event: tasks, count: 4, shape: {CPU: 1}, lasts: 61s}
  - {at: 94s, event: placement_group, strategy: STRICT_SPREAD, count: 2, shape: {CPU: 4}, lasts: 38s}
  - {at: 22s, event: tasks, count: 3, shape: {CPU: 2}, lasts: 116s}
  - {at: 19s, event: pods, app: app0, replicas: 1, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 13s, event: pods, app: app2, replicas: 6, requests: {cpu: 2000m, memory: 1Gi, pods: 1}}
  - {at: 11s, event: query, workers: 3, lasts: 110s}
  - {at: 68459ms, event: reject_drains, workload: ray, count: 3}
  - {at: 131281ms, event: not_ready, percent: 50, lasts: 151s}
