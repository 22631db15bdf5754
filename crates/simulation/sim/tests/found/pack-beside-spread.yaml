# A SPREAD group took a piece of each machine that was on its way for a PACK group, so the next plan launched another.
seed: 8001196
end: 300s
speed: {poll: 5s, call: 39ms, call_max: 1206ms, restart: 584ms}
providers:
  alpha: {appears: 0s, boots: 16s, stops: 4s, renames: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 31s, upscaling_speed: 1.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 4}, min: 0, max: 4, template: {boot: 7s}}, r2: {provider: alpha, resources: {CPU: 2}, min: 0, max: 5, template: {boot: 6s}}, any-ray: {provider: alpha, min: 1, max: 6, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot]}]}}}
timeline:
  - {at: 121s, event: placement_group, strategy: PACK, count: 2, shape: {CPU: 4}, lasts: 77s}
  - {at: 118s, event: placement_group, strategy: SPREAD, count: 3, shape: {CPU: 2}, lasts: 7s}
  - {at: 3137ms, event: never_join, workload: ray, count: 2}
