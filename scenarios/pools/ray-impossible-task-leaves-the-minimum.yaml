# No worker of the minimum should give way to a task that no offering holds.
end: 40min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s}
workloads:
  prod:
    kind: ray
    pools:
      general:
        provider: cloud
        max: 2
        min: 2
        requirements:
        - {key: karpenter.k8s.aws/instance-category, operator: In, values: [c, m, r]}
        - {key: karpenter.k8s.aws/instance-generation, operator: Gt, values: [4]}
timeline:
  - {at: 2min, event: tasks, shape: {CPU: 8000}, lasts: 2h}
expect: {machines: {general: 2}, launched: 2}
