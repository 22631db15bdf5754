# A large worker that only the minimum keeps should give way to a cheap one.
end: 90min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s}
workloads:
  prod:
    kind: ray
    pools:
      general:
        provider: cloud
        max: 10
        min: 1
        requirements:
        - {key: karpenter.k8s.aws/instance-category, operator: In, values: [c, m, r]}
        - {key: karpenter.k8s.aws/instance-generation, operator: Gt, values: [4]}
timeline:
  - {at: 0s, event: tasks, shape: {CPU: 32}, lasts: 20min}
expect: {machines: {general: 1}, launched: 3, cost: 0.75}
