# A trial took the cluster above its maximum, because it did not count a node that was started by hand.
seed: 9000107
end: 300s
speed: {poll: 5s, call: 5ms, call_max: 1943ms, restart: 1144ms}
providers:
  alpha: {appears: 3s, boots: 14s, stops: 3s, renames: false, groups: true, knows_nodes: true, sets_up: false}
  beta: {appears: 3s, boots: 3s, stops: 1s, renames: false, groups: true, knows_nodes: true, sets_up: false}
workloads:
  ray: {kind: ray, policy: {max_workers: 6, idle_timeout: 37s, upscaling_speed: 5.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 4}, min: 1, max: 4, template: {boot: 7s}}, r2: {provider: alpha, resources: {CPU: 4}, min: 0, max: 2, template: {boot: 4s}}, r3: {provider: beta, resources: {CPU: 1, GPU: 1}, min: 0, max: 3, template: {boot: 7s}}, any-ray: {provider: beta, min: 0, max: 4, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}]}}}
timeline:
  - {at: 20s, event: placement_group, strategy: STRICT_SPREAD, count: 3, shape: {CPU: 4}, lasts: 81s}
  - {at: 110s, event: tasks, count: 3, shape: {CPU: 4}, lasts: 33s}
  - {at: 72s, event: odd_nodes, pool: r2, count: 1, resources: {cpu: 2}}
  - {at: 9s, event: mistake, workload: ray, kind: busy_host, lasts: 230s}
