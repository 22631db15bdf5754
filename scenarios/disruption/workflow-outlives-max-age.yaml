# A pod that runs to completion keeps its old node, whoever owns it. The node is overdue until the pod has finished.
end: 1h
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, price: 0.2, max: 5, max_age: 20min}
timeline:
  - {at: 0s, event: pods, app: train, replicas: 1, requests: {cpu: 1}, runs_once: true}
  - {at: 50min, event: pods, app: train, replicas: 0, runs_once: true}
expect:
  evictions: 0
  launched: 1
  machines: {general: 0}
  reasons: [overdue]
