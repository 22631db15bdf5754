# Machines for tasks also serve a `request_resources`, so the next plan removes those that were kept for it.
seed: 9900958
end: 300s
speed: {poll: 5s, call: 50ms, call_max: 1034ms, restart: 3988ms}
providers:
  beta: {appears: 3s, boots: 0s, stops: 4s, renames: false, may_omit_machines: true, groups: false, knows_nodes: true, sets_up: false}
workloads:
  ray: {kind: ray, consolidate: true, policy: {idle_timeout: 33s, upscaling_speed: 1.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: beta, resources: {CPU: 4}, min: 0, max: 4, template: {boot: 10s}, price: 0.39, priority: 0}, any-ray: {provider: beta, min: 0, max: 5, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}]}}}
timeline:
  - {at: 23s, event: request_resources, count: 4, shape: {CPU: 2}, lasts: 99s}
  - {at: 84s, event: tasks, count: 3, shape: {CPU: 4}, lasts: 24s}
