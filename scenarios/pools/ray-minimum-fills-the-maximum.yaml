# With `min` equal to `max`, an idle worker should give way to one that holds the waiting task.
end: 30min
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
  - {at: 2min, event: tasks, shape: {CPU: 8}, lasts: 2h}
expect: {waiting: 0, machines: {general: 2}, launched: 3}
