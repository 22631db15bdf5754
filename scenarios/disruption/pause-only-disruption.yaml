# Across a restart, nodes are launched and a spot notice and an order are carried out. No unneeded node is removed.
end: 40min
speed: {poll: 5s}
providers:
  cloud: {boots: 40s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 20, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 2, requests: {cpu: 3}}
  - {at: 2min, event: operator, action: pause_disruption, pool: general, lasts: 1h}
  - {at: 3min, event: restart}
  - {at: 4min, event: pods, app: web, replicas: 3}
  - {at: 8min, event: reclaim, pool: general}
  - {at: 14min, event: operator, action: drain, pool: general}
  - {at: 20min, event: pods, app: web, replicas: 1}
expect:
  failed: 0
  waiting: 0
  evictions: 2
  machines: {general: 3}
  reasons: [disruption_paused, removed_reclaimed, removed_asked]
