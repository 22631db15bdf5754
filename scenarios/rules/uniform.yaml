# Nodes of one type make a replacement possible whose cheapest mix the scheduler would not fill as planned.
end: 1h
speed: {poll: 60s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      c4: {provider: cloud, resources: {cpu: 3.8, memory: 7380Mi}, max: 100, price: 0.17}
      m2: {provider: cloud, resources: {cpu: 1.8, memory: 7380Mi}, max: 100, price: 0.096}
      m8: {provider: cloud, resources: {cpu: 7.8, memory: 30420Mi}, max: 100, price: 0.384}
      m16: {provider: cloud, resources: {cpu: 15.8, memory: 61140Mi}, max: 100, price: 0.768}
      r8: {provider: cloud, resources: {cpu: 7.8, memory: 61140Mi}, max: 100, price: 0.504}
timeline:
  - {at: 0min, event: pods, app: batch, replicas: 7, requests: {cpu: 1000m, memory: 50000Mi}}
  - {at: 0min, event: pods, app: web, replicas: 11, requests: {cpu: 1000m, memory: 6000Mi}, startup: 20s}
  - {at: 0min, event: pods, app: api, replicas: 18, requests: {cpu: 3000m, memory: 6000Mi}, startup: 20s}
  - {at: 0min, event: pods, app: cache, replicas: 28, requests: {cpu: 3000m, memory: 18000Mi}, startup: 20s}
  - {at: 5min, event: pods, app: batch, replicas: 0}
expect: {waiting: 0, cost: 10.9}
