# While GPUs are sold out, a pod whose own type is sold out too gets the next one at once.
end: 9min30s
speed: {poll: 10s, call: 250ms}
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
  - {at: 0s, event: refuse, pool: general, labels: {karpenter.k8s.aws/instance-category: g}, lasts: 3h}
  - {at: 0s, event: refuse, pool: general, labels: {node.kubernetes.io/instance-type: c6i.xlarge}, lasts: 3h}
  - {at: 0s, event: pods, app: model, replicas: 1, requests: {nvidia.com/gpu: 1}}
  - {at: 8min, event: pods, app: web, replicas: 1, requests: {cpu: 3}}
expect: {waiting: 1, launched: 1}
