# A renewal waits for a replica that is slow to start. After a spot notice the last one is evicted in time all the same.
end: 30min
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, price: 0.2, max: 5}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 2, requests: {cpu: 1}, startup: 8min, grace_period: 20s}
  - {at: 15min, event: outdate, pool: general}
  - {at: 18min, event: reclaim, pool: general, notice: 2min}
expect:
  reasons: [removed_outdated, drain_taken_back, removed_reclaimed]
