# A machine got another id while its provider took long to list its machines, and was ended as one that never joined.
seed: 1135
end: 300s
speed: {poll: 5s, call: 16ms, call_max: 2181ms, restart: 2093ms}
providers:
  alpha: {appears: 0s, boots: 10s, stops: 3s, renames: true}
workloads:
  ray: {kind: ray, policy: {scoring: ray-exact, idle_timeout: 23s, upscaling_speed: 5.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 2}, min: 0, max: 2, template: {boot: 10s}}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 55s, unready: 45s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 5, template: {boot: 5s}}, k2: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 4, template: {boot: 2s}}, k3: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.13, min: 0, max: 5, template: {boot: 1s}}}}
timeline:
  - {at: 9s, event: placement_group, strategy: SPREAD, count: 1, shape: {CPU: 2}, lasts: 79s}
  - {at: 10s, event: pods, app: app1, replicas: 1, requests: {cpu: 500m, memory: 1Gi, pods: 1}}
  - {at: 26164ms, event: calls, call: list, fault: slow, by: 38s, times: 3}
