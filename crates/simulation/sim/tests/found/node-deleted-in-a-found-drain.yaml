# The store is lost during a drain, and then the Node is deleted. Its pods still run.
seed: 9602140
end: 300s
speed: {poll: 5s, call: 16ms, call_max: 2455ms, restart: 4953ms}
providers:
  alpha: {appears: 3s, boots: 9s, stops: 7s, renames: true, groups: true, knows_nodes: true, sets_up: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 17s, upscaling_speed: 1.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 1}, min: 0, max: 3, template: {boot: 2s}}, r2: {provider: alpha, resources: {CPU: 4}, min: 0, max: 4, template: {boot: 3s}}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 41s, unready: 77s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 4, template: {boot: 9s}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 1, max: 3, template: {boot: 6s}}, k3: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.13, min: 0, max: 5, template: {boot: 9s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 4, template: {boot: 8s}}, p2: {provider: alpha, min: 0, max: 4, template: {boot: 5s}}, p3: {provider: alpha, min: 1, max: 5, template: {boot: 4s}}}}
timeline:
  - {at: 7s, event: pods, app: app0, replicas: 4, requests: {cpu: 2000m, memory: 1Gi, pods: 1}, job: true}
  - {at: 122485ms, event: restart, records: nothing, late_calls: false}
  - {at: 133s, event: delete_nodes, percent: 80, lasts: 150s}
  - {at: 20s, event: pods, app: tolerant, replicas: 2, requests: {cpu: 250m, memory: 1Gi, pods: 1}, tolerates_all: true, min_available: 0, startup: 5s}
  - {at: 60s, event: pods, app: tolerant, replicas: 1, requests: {cpu: 250m, memory: 1Gi, pods: 1}, tolerates_all: true, min_available: 0, startup: 5s}
  - {at: 14s, event: pods, app: lingering, replicas: 2, requests: {cpu: 250m, memory: 1Gi, pods: 1}, grace_period: 12min, min_available: 0, startup: 5s}
  - {at: 60s, event: pods, app: lingering, replicas: 3, requests: {cpu: 250m, memory: 1Gi, pods: 1}, grace_period: 12min, min_available: 0, startup: 5s}
  - {at: 12s, event: pods, app: stuck, replicas: 1, requests: {cpu: 250m, memory: 1Gi, pods: 1}, grace_period: 10s, stuck: true, min_available: 0, startup: 5s}
  - {at: 60s, event: pods, app: stuck, replicas: 2, requests: {cpu: 250m, memory: 1Gi, pods: 1}, grace_period: 10s, stuck: true, min_available: 0, startup: 5s}
  - {at: 93s, event: pods, app: stuck, replicas: 3, requests: {cpu: 250m, memory: 1Gi, pods: 1}, grace_period: 10s, stuck: true, min_available: 0, startup: 5s}
  - {at: 88s, event: bounds, pool: k3, min: 0, max: 0}
