# A large node that only the minimum keeps should give way to a cheap one.
end: 90min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 10
        min: 1
        requirements:
        - {key: karpenter.k8s.aws/instance-category, operator: In, values: [c, m, r]}
        - {key: karpenter.k8s.aws/instance-generation, operator: Gt, values: [4]}
timeline:
  - {at: 0s, event: pods, app: api, replicas: 1, requests: {cpu: 30, memory: 24Gi}}
  - {at: 20min, event: pods, app: api, replicas: 0}
expect: {machines: {general: 1}, launched: 2, cost: 0.75}
