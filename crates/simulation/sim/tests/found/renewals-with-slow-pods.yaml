# Six nodes with pods that are slow to stop reach `max_age` in turn, which left no pause between their renewals.
seed: 9502647
end: 300s
speed: {poll: 5s, call: 36ms, call_max: 2328ms, restart: 3413ms}
providers:
  alpha: {appears: 2s, boots: 11s, stops: 10s, renames: false, groups: false, knows_nodes: true, sets_up: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 28s, upscaling_speed: 0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 2}, min: 0, max: 5, template: {boot: 8s}}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 22s, unready: 69s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 1, max: 4, template: {boot: 9s}, max_age: 596s}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 1, max: 2, template: {boot: 8s}, max_age: 510s}, k3: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.43, min: 0, max: 2, template: {boot: 4s}, max_age: 582s}}}
timeline:
  - {at: 56s, event: tasks, count: 2, shape: {CPU: 2}, lasts: 101s}
  - {at: 160s, event: pods, app: app0, replicas: 6, requests: {cpu: 500m, memory: 1Gi, pods: 1}, grace_period: 5s}
  - {at: 207s, event: pods, app: app1, replicas: 4, requests: {cpu: 1000m, memory: 1Gi, pods: 1}, grace_period: 5s}
  - {at: 93s, event: pods, app: app2, replicas: 6, requests: {cpu: 2000m, memory: 1Gi, pods: 1}, grace_period: 90s}
  - {at: 171080ms, event: never_join, workload: kubernetes, count: 2}
