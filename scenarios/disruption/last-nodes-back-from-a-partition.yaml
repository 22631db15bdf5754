# All nodes are cut off for 30 minutes, and two come back a minute after the others. Their machines should not be terminated in that minute.
end: 1h
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, min: 10, max: 20, price: 0.2}
timeline:
  - {at: 2min, event: pods, app: web, replicas: 20, requests: {cpu: 1, memory: 4Gi}}
  - {at: 10min, event: not_ready, percent: 100, lasts: 30min}
  - {at: 601s, event: not_ready, percent: 20, lasts: 31min}
expect:
  failed: 0
  launched: 10
