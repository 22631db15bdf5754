# Load that falls to the same pods twice should be consolidated both times.
end: 6h
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      nodes: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 20, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: batch, replicas: 4, requests: {cpu: 3, memory: 1Gi}}
  - {at: 5min, event: pods, app: web, replicas: 4, requests: {cpu: 1, memory: 1Gi}}
  - {at: 1h, event: pods, app: batch, replicas: 0}
  - {at: 3h, event: pods, app: web, replicas: 0}
  - {at: 190min, event: pods, app: batch, replicas: 4}
  - {at: 195min, event: pods, app: web, replicas: 4}
  - {at: 4h, event: pods, app: batch, replicas: 0}
expect:
  waiting: 0
  machines: {nodes: 1}
