# A node that serves both the minimum and the headroom should stay.
end: 60min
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
        headroom: {count: 1, shape: {cpu: 6}}
        requirements:
        - {key: karpenter.k8s.aws/instance-category, operator: In, values: [c, m, r]}
        - {key: karpenter.k8s.aws/instance-generation, operator: Gt, values: [4]}
timeline:
  - {at: 55min, event: pods, app: api, replicas: 1, requests: {cpu: 100m}}
expect: {machines: {general: 1}, launched: 1}
