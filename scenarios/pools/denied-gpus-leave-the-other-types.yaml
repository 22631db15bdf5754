# While a pod keeps asking for GPU types that are denied, other pods get their nodes at once.
end: 20min
speed: {poll: 20s, call: 250ms}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 50
        requirements:
        - {key: karpenter.k8s.aws/instance-family, operator: In, values: [g5, g6, c6i, m6i]}
        - {key: topology.kubernetes.io/zone, operator: In, values: [a, b, c]}
timeline:
  - {at: 0s, event: refuse, pool: general, labels: {karpenter.k8s.aws/instance-category: g}, error: denied, lasts: 3h}
  - {at: 0s, event: pods, app: model, replicas: 1, requests: {cpu: 2, nvidia.com/gpu: 1}}
  - {at: 18min, event: pods, app: batch, replicas: 1, job: true, requests: {cpu: 3, memory: 4Gi}}
expect: {waiting: 1, launched: 1, attempts: 22}
