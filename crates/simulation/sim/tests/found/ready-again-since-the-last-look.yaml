# A node was terminated as NotReady for time that nobody had observed.
seed: 2246
end: 300s
speed: {poll: 5s, call: 38ms, call_max: 2127ms, restart: 3895ms}
providers:
  alpha: {appears: 0s, boots: 14s, stops: 10s, renames: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 6s, upscaling_speed: 0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 2, GPU: 1}, min: 0, max: 2, template: {boot: 8s}}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 35s, unready: 66s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 3, template: {boot: 2s}}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 0, max: 4, template: {boot: 2s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 4, template: {boot: 5s}}, p2: {provider: alpha, min: 0, max: 5, template: {boot: 1s}}, p3: {provider: alpha, min: 0, max: 4, template: {boot: 7s}}}}
timeline:
  - {at: 46s, event: placement_group, strategy: STRICT_PACK, count: 3, shape: {CPU: 1, GPU: 1}, lasts: 100s}
  - {at: 60s, event: pods, app: app1, replicas: 0, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 142s, event: pods, app: app0, replicas: 3, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 17s, event: pods, app: app1, replicas: 2, requests: {cpu: 1000m, memory: 1Gi, pods: 1}, job: true}
  - {at: 98253ms, event: replace_head, down: 2s, nodes: same, after: 5s}
  - {at: 16119ms, event: replace_head, down: 1s, nodes: same, after: 8s}
  - {at: 84770ms, event: silence, workload: ray, lasts: 10s}
  - {at: 84538ms, event: not_ready, percent: 100, lasts: 66s}
