# A lower maximum is no deadline either.
end: 30min
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, price: 0.2, max: 5}
timeline:
  - {at: 0s, event: pods, app: train, replicas: 2, requests: {cpu: 3}, runs_once: true}
  - {at: 10min, event: bounds, pool: general, min: 0, max: 1}
expect:
  evictions: 0
  failed: 0
  machines: {general: 2}
  reasons: [overdue]
