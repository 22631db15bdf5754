# A node became ready and got a Job between the decision to give it up and the end of its machine.
seed: 7007836
end: 300s
speed: {poll: 5s, call: 7ms, call_max: 1565ms, restart: 5650ms}
providers:
  alpha: {appears: 2s, boots: 16s, stops: 7s, renames: false}
workloads:
  ray: {kind: ray, policy: {scoring: ray-exact, max_workers: 42, idle_timeout: 19s, upscaling_speed: 5.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, limits: {resources: {CPU: 26}}, pools: {r1: {provider: alpha, resources: {CPU: 4}, min: 0, max: 18, template: {boot: 10s}, price: 0.33}, r2: {provider: alpha, resources: {CPU: 2}, min: 1, max: 18, template: {boot: 9s}, price: 0.40}, r3: {provider: alpha, resources: {CPU: 4}, min: 0, max: 12, template: {boot: 6s}, price: 0.49}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 59s, unready: 65s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, limits: {resources: {cpu: 12}}, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 12, template: {boot: 9s}, headroom: {count: 1, shape: {cpu: 500m}}}, k2: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 30, template: {boot: 1s}, headroom: {count: 1, shape: {cpu: 500m}}}, any-kubernetes: {provider: alpha, min: 0, max: 2, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot]}]}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, limits: {per_hour: 4.75}, pools: {p1: {provider: alpha, min: 0, max: 12, template: {boot: 10s}, price: 0.36}, any-polars: {provider: alpha, min: 0, max: 4, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}]}}}
timeline:
  - {at: 3s, event: tasks, count: 24, shape: {CPU: 1}, lasts: 12s}
  - {at: 96s, event: pods, app: app1, replicas: 12, requests: {cpu: 1800m, memory: 1Gi, pods: 1}, job: true, grace_period: 30s}
  - {at: 13169ms, event: calls, call: launch, fault: failed, by: 35s, times: 3}
  - {at: 82661ms, event: not_ready, percent: 100, lasts: 27s}
  - {at: 9753ms, event: bounds, pool: p1, min: 1, max: 1}
  - {at: 73087ms, event: bounds, pool: k2, min: 0, max: 1}
  - {at: 32059ms, event: pause, lasts: 64s}
