# A replacement that only just holds its pods would move them twice.
end: 1h
speed: {poll: 60s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      c2: {provider: cloud, resources: {cpu: 1.8, memory: 3540Mi}, max: 100, price: 0.085}
      c4: {provider: cloud, resources: {cpu: 3.8, memory: 7380Mi}, max: 100, price: 0.17}
      m4: {provider: cloud, resources: {cpu: 3.8, memory: 15060Mi}, max: 100, price: 0.192}
      m16: {provider: cloud, resources: {cpu: 15.8, memory: 61140Mi}, max: 100, price: 0.768}
timeline:
  - {at: 0min, event: pods, app: batch, replicas: 4, requests: {cpu: 1000m, memory: 50000Mi}}
  - {at: 0min, event: pods, app: web, replicas: 22, requests: {cpu: 3000m, memory: 3000Mi}, startup: 20s}
  - {at: 0min, event: pods, app: api, replicas: 11, requests: {cpu: 500m, memory: 500Mi}, startup: 20s}
  - {at: 0min, event: pods, app: cache, replicas: 24, requests: {cpu: 1500m, memory: 1500Mi}, startup: 20s}
  - {at: 5min, event: pods, app: batch, replicas: 0}
expect: {waiting: 0, evictions: 20}
