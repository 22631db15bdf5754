# A used-up quota for GPUs should delay no pod that needs none.
end: 8min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 100
        requirements:
        - {key: karpenter.k8s.aws/instance-category, operator: In, values: [g, m]}
        - {key: karpenter.k8s.aws/instance-generation, operator: Gt, values: [4]}
timeline:
  - {at: 0s, event: refuse, pool: general, labels: {karpenter.k8s.aws/instance-category: g}, error: quota, lasts: 1h}
  - {at: 0s, event: pods, app: model, replicas: 1, requests: {nvidia.com/gpu: 1}}
  - {at: 6min, event: pods, app: api, replicas: 1, requests: {cpu: 6}}
expect: {waiting: 1, machines: {general: 1}}
