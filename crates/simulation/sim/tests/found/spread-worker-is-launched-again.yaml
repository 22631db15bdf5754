# A worker that had been spread to another spot market was launched a second time.
seed: 7003554
end: 300s
speed: {poll: 5s, call: 47ms, call_max: 2123ms, restart: 5403ms}
providers:
  alpha: {appears: 0s, boots: 7s, stops: 10s, renames: false, groups: false, knows_nodes: true, sets_up: false}
  beta: {appears: 2s, boots: 5s, stops: 2s, renames: true, groups: false, knows_nodes: false, sets_up: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 34s, upscaling_speed: 0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: beta, resources: {CPU: 4}, min: 0, max: 5, template: {boot: 3s}, price: 0.31}, r2: {provider: alpha, resources: {CPU: 1}, min: 0, max: 4, template: {boot: 5s}, price: 0.47}, any-ray: {provider: alpha, min: 0, max: 6, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot]}]}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 33s, unready: 43s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 3, template: {boot: 5s}}, any-kubernetes: {provider: beta, min: 1, max: 6, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot]}]}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 0, max: 4, template: {boot: 4s}, price: 0.28}, p2: {provider: beta, min: 0, max: 5, template: {boot: 10s}, price: 0.41}, any-polars: {provider: beta, min: 2, max: 5, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}]}}}
timeline:
  - {at: 21s, event: placement_group, strategy: STRICT_SPREAD, count: 2, shape: {CPU: 1}, lasts: 13s}
  - {at: 38s, event: tasks, count: 1, shape: {CPU: 4}, lasts: 80s}
  - {at: 8s, event: pods, app: app1, replicas: 2, requests: {cpu: 3600m, memory: 1Gi, pods: 1}}
  - {at: 9863ms, event: calls, call: list, fault: partial, by: 2s, times: 2}
