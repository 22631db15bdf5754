# An old node is protected while its first pod stops. Its replacement is then removed as unneeded.
end: 40min
speed: {poll: 5s}
providers:
  cloud: {boots: 40s}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
    scale_down: {unneeded: 2min}
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 20, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: worker, replicas: 1, requests: {cpu: 1}, grace_period: 5min}
  - {at: 0s, event: pods, app: db, replicas: 1, requests: {cpu: 1}, priority: 10}
  - {at: 5min, event: outdate, pool: general}
  - {at: 8min, event: operator, action: protect, pool: general, lasts: 1h}
expect:
  failed: 0
  waiting: 0
  launched: 2
  available: {db: 1}
  machines: {general: 1}
  reasons: [drain_stopped]
