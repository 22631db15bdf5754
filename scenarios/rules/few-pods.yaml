# A few pods in a quiet cluster get the cheapest node that holds them.
end: 80min
speed: {poll: 60s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      c2: {provider: cloud, resources: {cpu: 1.8, memory: 3540Mi}, max: 100, price: 0.085}
      c4: {provider: cloud, resources: {cpu: 3.8, memory: 7380Mi}, max: 100, price: 0.17}
      c16: {provider: cloud, resources: {cpu: 15.8, memory: 30420Mi}, max: 100, price: 0.68}
      m16: {provider: cloud, resources: {cpu: 15.8, memory: 61140Mi}, max: 100, price: 0.768}
      r8: {provider: cloud, resources: {cpu: 7.8, memory: 61140Mi}, max: 100, price: 0.504}
timeline:
  - {at: 0min, event: pods, app: web, replicas: 103, requests: {cpu: 500m, memory: 1800Mi}}
  - {at: 63min, event: pods, app: api, replicas: 7, requests: {cpu: 1500m, memory: 1000Mi}}
expect: {waiting: 0, cost: 4.22}
