# A replacement that ends with the same large node being launched again should not be repeated for ever.
end: 12h
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      large: {provider: cloud, resources: {cpu: 16, memory: 64Gi}, max: 20, price: 0.72}
      small: {provider: cloud, resources: {cpu: 4, memory: 32Gi}, max: 20, price: 0.26}
timeline:
  - {at: 0s, event: pods, app: api, replicas: 1, requests: {cpu: 1.5, memory: 6Gi}}
  - {at: 0s, event: pods, app: worker, replicas: 1, requests: {cpu: 5, memory: 2Gi}}
  - {at: 12min, event: pods, app: worker, replicas: 3}
expect:
  waiting: 0
  launched: 10
  evictions: 6
