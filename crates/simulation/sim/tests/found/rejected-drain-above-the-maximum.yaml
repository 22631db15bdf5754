# After a rejected drain, too few nodes of an overfull pool were drained.
seed: 6568
end: 300s
speed: {poll: 5s, call: 12ms, call_max: 317ms, restart: 2393ms}
providers:
  alpha: {appears: 1s, boots: 3s, stops: 9s, renames: true}
workloads:
  ray: {kind: ray, policy: {max_workers: 4, idle_timeout: 6s, upscaling_speed: 1.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 2, GPU: 1}, min: 0, max: 3, template: {boot: 2s}}, r2: {provider: alpha, resources: {CPU: 4}, min: 0, max: 3, template: {boot: 1s}}, r3: {provider: alpha, resources: {CPU: 1}, min: 0, max: 4, template: {boot: 3s}}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 27s, unready: 62s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 5, template: {boot: 6s}}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 0, max: 5, template: {boot: 6s}}}}
timeline:
  - {at: 163s, event: placement_group, strategy: SPREAD, count: 4, shape: {CPU: 1}, lasts: 8s}
  - {at: 199s, event: pods, app: app0, replicas: 1, requests: {cpu: 3600m, memory: 1Gi, pods: 1}}
  - {at: 204s, event: pods, app: app1, replicas: 3, requests: {cpu: 3600m, memory: 1Gi, pods: 1}}
  - {at: 109s, event: pods, app: app2, replicas: 4, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 174183ms, event: calls, call: launch, fault: late, by: 13s, times: 4}
  - {at: 31350ms, event: calls, call: launch, fault: slow, by: 30s, times: 3}
  - {at: 177382ms, event: replace_head, down: 5s, nodes: new, after: 6s}
  - {at: 199450ms, event: reject_drains, workload: kubernetes, count: 1}
