# A replacement must hold its pods if all old nodes are drained together.
end: 40min
speed: {poll: 60s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      c4: {provider: cloud, resources: {cpu: 3.8, memory: 7380Mi}, max: 100, price: 0.17}
      c16: {provider: cloud, resources: {cpu: 15.8, memory: 30420Mi}, max: 100, price: 0.68}
      m8: {provider: cloud, resources: {cpu: 7.8, memory: 30420Mi}, max: 100, price: 0.384}
      m16: {provider: cloud, resources: {cpu: 15.8, memory: 61140Mi}, max: 100, price: 0.768}
      m32: {provider: cloud, resources: {cpu: 31.8, memory: 122580Mi}, max: 100, price: 1.536}
timeline:
  - {at: 0min, event: pods, app: batch, replicas: 7, requests: {cpu: 1000m, memory: 50000Mi}}
  - {at: 0min, event: pods, app: web, replicas: 15, requests: {cpu: 3000m, memory: 6000Mi}, startup: 20s}
  - {at: 0min, event: pods, app: api, replicas: 23, requests: {cpu: 1500m, memory: 3000Mi}, startup: 20s}
  - {at: 0min, event: pods, app: cache, replicas: 24, requests: {cpu: 2000m, memory: 4000Mi}, startup: 20s}
  - {at: 5min, event: pods, app: batch, replicas: 0}
expect: {waiting: 0, evictions: 24}
