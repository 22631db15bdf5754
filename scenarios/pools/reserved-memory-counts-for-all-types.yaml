# Two types that lack the same memory show that the other types of that size lack it too.
end: 30min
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
        - {key: karpenter.k8s.aws/instance-family, operator: In, values: [m5, m5a, m6a, m6i, m7i, r6i]}
        - {key: topology.kubernetes.io/zone, operator: In, values: [a, b, c]}
timeline:
  - {at: 0s, event: odd_nodes, pool: general, labels: {karpenter.k8s.aws/instance-memory: "8192"}, count: 100, resources: {memory: 5Gi}}
  - {at: 0s, event: odd_nodes, pool: general, labels: {karpenter.k8s.aws/instance-memory: "16384"}, count: 100, resources: {memory: 12Gi}}
  - {at: 10s, event: pods, app: search, replicas: 1, requests: {cpu: 1, memory: 6Gi}}
expect: {waiting: 0, launched: 3}
