# The new pods of a rollout never become ready. Renewing the node leaves the app one of its old ones.
end: 1h
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, price: 0.2, max: 5}
timeline:
  - {at: 0s, event: pods, app: shop, replicas: 2, requests: {cpu: 1}}
  - {at: 10min, event: pods, app: shop, replicas: 2, rollout: true, startup: 10h}
  - {at: 15min, event: outdate, pool: general}
expect:
  available: {shop: 1}
  failed: 0
