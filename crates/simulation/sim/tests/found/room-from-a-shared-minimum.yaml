# A launch counted on the room of a node that the minimum of its pool kept.
seed: 7000557
end: 300s
speed: {poll: 5s, call: 46ms, call_max: 387ms, restart: 144ms}
providers:
  alpha: {appears: 1s, boots: 7s, stops: 0s, renames: false, groups: false, knows_nodes: true, sets_up: false}
  beta: {appears: 1s, boots: 2s, stops: 9s, renames: false, groups: false, knows_nodes: true, sets_up: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 8s, upscaling_speed: 5.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 1}, min: 0, max: 4, template: {boot: 4s}}, r2: {provider: alpha, resources: {CPU: 1}, min: 0, max: 2, template: {boot: 8s}}, r3: {provider: beta, resources: {CPU: 4, GPU: 1}, min: 0, max: 2, template: {boot: 5s}}, any-ray: {provider: beta, min: 2, max: 2, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot]}]}}}
timeline:
  - {at: 247s, event: placement_group, strategy: PACK, count: 2, shape: {CPU: 2}, lasts: 16s}
  - {at: 173s, event: placement_group, strategy: STRICT_PACK, count: 4, shape: {CPU: 1}, lasts: 97s}
  - {at: 214035ms, event: refuse, pool: r3, error: denied, lasts: 58s}
  - {at: 227404ms, event: kill, pool: r3}
