# A taint that only the GPU types have says nothing about the other types of their pool.
end: 12min
speed: {poll: 20s, call: 250ms}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    node_settle: 1min
    pools:
      general:
        provider: cloud
        max: 50
        requirements:
        - {key: karpenter.k8s.aws/instance-family, operator: In, values: [g5, g6, c6i, m6i]}
        - {key: topology.kubernetes.io/zone, operator: In, values: [a, b, c]}
timeline:
  - {at: 0s, event: odd_nodes, pool: general, labels: {karpenter.k8s.aws/instance-category: g}, count: 100, taints: ["example.com/odd:NoSchedule"]}
  - {at: 0s, event: pods, app: model, replicas: 1, requests: {cpu: 2, nvidia.com/gpu: 1}}
  - {at: 10min, event: pods, app: batch, replicas: 1, job: true, requests: {cpu: 3, memory: 4Gi}}
expect: {waiting: 1, launched: 4}
