# A clock that was set forward during a commit made a starting node time out.
seed: 6263
end: 300s
speed: {poll: 5s, call: 44ms, call_max: 2140ms, restart: 1364ms}
providers:
  alpha: {appears: 0s, boots: 0s, stops: 4s, renames: false}
  beta: {appears: 3s, boots: 9s, stops: 8s, renames: false}
workloads:
  ray: {kind: ray, policy: {scoring: ray-exact, idle_timeout: 13s, upscaling_speed: 1.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 2}, min: 0, max: 4, template: {boot: 6s}}, r2: {provider: beta, resources: {CPU: 2}, min: 0, max: 5, template: {boot: 10s}}, r3: {provider: beta, resources: {CPU: 4}, min: 0, max: 4, template: {boot: 7s}}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 35s, unready: 65s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 3, template: {boot: 10s}}}}
timeline:
  - {at: 99s, event: tasks, count: 1, shape: {CPU: 2}, lasts: 19s}
  - {at: 103s, event: pods, app: app1, replicas: 5, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 48142ms, event: restart, records: old, age: 56s, late_calls: true}
  - {at: 112128ms, event: clock, forward: 2min}
