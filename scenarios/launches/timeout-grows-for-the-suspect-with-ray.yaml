# Ray workers take 18 minutes to join, and the timeout is 15.
end: 1h
speed: {poll: 10s}
providers: {cloud: {boots: 18min}}
workloads:
  ray:
    kind: ray
    policy: {timeouts: {allocate: 15min}}
    pools:
      any: {provider: cloud, max: 20, requirements: [{key: karpenter.k8s.aws/instance-family, operator: In, values: [c6a, m5, m6a]}, {key: topology.kubernetes.io/zone, operator: In, values: [a, b, c]}]}
timeline:
  - {at: 0s, event: tasks, count: 8, shape: {CPU: 2}, lasts: 10min}
expect: {waiting: 0, wait: 36min, launched: 3}
