# An app whose replicas share a node should keep a ready one while that node is replaced, even without a PodDisruptionBudget.
end: 240min
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      small: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 20, price: 0.2}
      large: {provider: cloud, resources: {cpu: 32, memory: 128Gi}, max: 20, price: 1.6}
timeline:
  - {at: 0s, event: pods, app: import, replicas: 1, requests: {cpu: 28, memory: 8Gi}}
  - {at: 2min, event: pods, app: web, replicas: 3, requests: {cpu: 0.5, memory: 1Gi}, startup: 30s}
  - {at: 20min, event: pods, app: import, replicas: 0}
  - {at: 3min, event: pods, app: tick, replicas: 1, requests: {cpu: 0.1, memory: 1Gi}, every: 10min, job: true}
  - {at: 4min, event: pods, app: tick, replicas: 0, every: 10min, job: true}
expect:
  machines: {large: 0}
  available: {web: 1}
  cost: 3
