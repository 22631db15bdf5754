# Renewing an outdated node has no deadline, so it should leave an app with three replicas a ready one, even without a PodDisruptionBudget.
end: 1h
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 3, requests: {cpu: 1, memory: 1Gi}, startup: 60s, surge: true}
  - {at: 20min, event: outdate, pool: general}
expect:
  available: {web: 1}
  reasons: [removed_outdated]
