# Refused pools were never probed again, because an idle node that a minimum keeps was proposed for removal in every plan.
seed: 9906560
end: 300s
speed: {poll: 5s, call: 13ms, call_max: 782ms, restart: 528ms}
providers:
  alpha: {appears: 1s, boots: 20s, stops: 5s, renames: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 6s, upscaling_speed: 5.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 1, GPU: 1}, min: 0, max: 5, template: {boot: 8s}}, r2: {provider: alpha, resources: {CPU: 1}, min: 1, max: 4, template: {boot: 2s}}, any-ray: {provider: alpha, min: 1, max: 5, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge, r6a.2xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot]}]}}}
timeline:
  - {at: 58s, event: placement_group, strategy: SPREAD, count: 2, shape: {CPU: 1, GPU: 1}, lasts: 52s}
  - {at: 68776ms, event: refuse, pool: r2, error: quota, lasts: 300s}
  - {at: 156236ms, event: refuse, pool: r1, error: quota, lasts: 300s}
  - {at: 56020ms, event: pause, lasts: 95s}
  - {at: 174s, event: operator, action: drain, pool: r2, max: 2, lasts: 6s}
