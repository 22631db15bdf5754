# No budget selects the old nodes, so the second one waits until the pod of the first has stopped.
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
  - {at: 0s, event: pods, app: web, replicas: 6, requests: {cpu: 3}, grace_period: 1h}
  - {at: 4min, event: pods, app: web, replicas: 6, requests: {cpu: 100m}}
  - {at: 5min, event: remove_pool, pool: general, rename: main}
expect:
  failed: 0
  waiting: 0
  evictions: 1
  reasons: [removed_pool_gone]
