# Each offering is refused only a few times, but the pool as a whole again and again.
end: 3h
speed: {poll: 10s}
providers:
  cloud: {boots: 2min}
workloads:
  ray:
    kind: ray
    policy: {scoring: ray}
    pools:
      trainers: {provider: cloud, max: 8, requirements: [{key: karpenter.k8s.aws/instance-family, operator: In, values: [g5, g6, g4dn]}, {key: topology.kubernetes.io/zone, operator: In, values: [a, b, c]}]}
timeline:
  - {at: 0s, event: tasks, count: 4, shape: {GPU: 4}, lasts: 2min}
  - {at: 3min, event: refuse, pool: trainers, lasts: 12h}
  - {at: 5min, event: request_resources, count: 12, shape: {GPU: 2}, lasts: 12h}
  - {at: 5min, event: placement_group, count: 12, shape: {GPU: 2}, lasts: 1h}
expect: {machines: {trainers: 0}, cost: 7}
