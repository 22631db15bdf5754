# Three of twelve nodes are cut off, and three are added. That is no longer more than 20 % of all nodes, but it is of those that there were.
end: 1h
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, price: 0.2, max: 20}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 12, requests: {cpu: 3}}
  - {at: 10min, event: not_ready, percent: 25, lasts: 45min}
  - {at: 15min, event: pods, app: web, replicas: 15}
expect:
  launched: 15
  machines: {general: 15}
  failed: 0
  reasons: [too_many_unready]
