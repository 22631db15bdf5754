# A long Job cannot be evicted, so its node stays after the services beside it have gone.
end: 2h
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      nodes: {provider: cloud, resources: {cpu: 16, memory: 64Gi}, max: 10, price: 0.8}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 8, requests: {cpu: 3, memory: 4Gi}}
  - {at: 0s, event: pods, app: backup, replicas: 1, requests: {cpu: 1, memory: 1Gi}, job: true}
  - {at: 10min, event: pods, app: web, replicas: 0}
expect:
  machines: {nodes: 1}
  failed: 0
  evictions: 0
