# With `drain_first` and no room for a second node, no replica can start first, so the last one does not wait for that.
end: 20min
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, price: 0.2, max: 1, drain_first: true}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 3, requests: {cpu: 1}}
  - {at: 10min, event: outdate, pool: general}
expect:
  waiting: 0
  launched: 2
  evictions: 3
  wait: 3min
  reasons: [removed_outdated]
