# Four pods that never change should settle on their nodes, not be evicted onto a new node all day.
end: 24h
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      nodes: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 20, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: api, replicas: 1, requests: {cpu: 1, memory: 1Gi}}
  - {at: 0s, event: pods, app: db, replicas: 2, requests: {cpu: 2, memory: 1Gi}}
  - {at: 0s, event: pods, app: search, replicas: 1, requests: {cpu: 3, memory: 1Gi}}
expect:
  waiting: 0
  launched: 8
  evictions: 4
