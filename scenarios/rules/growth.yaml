# A growing cluster gets nodes of the usual size, not a small one for each few pods.
end: 2h
speed: {poll: 60s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      c4: {provider: cloud, resources: {cpu: 3.8, memory: 7380Mi}, max: 100, price: 0.17}
      c16: {provider: cloud, resources: {cpu: 15.8, memory: 30420Mi}, max: 100, price: 0.68}
      m16: {provider: cloud, resources: {cpu: 15.8, memory: 61140Mi}, max: 100, price: 0.768}
      m32: {provider: cloud, resources: {cpu: 31.8, memory: 122580Mi}, max: 100, price: 1.536}
      r16: {provider: cloud, resources: {cpu: 15.8, memory: 122580Mi}, max: 100, price: 1.008}
timeline:
  - {at: 0min, event: pods, app: web, replicas: 11, requests: {cpu: 1000m, memory: 6000Mi}}
  - {at: 0min, event: pods, app: api, replicas: 10, requests: {cpu: 250m, memory: 1500Mi}}
  - {at: 0min, event: pods, app: cache, replicas: 19, requests: {cpu: 500m, memory: 3000Mi}}
  - {at: 8min, event: pods, app: api, replicas: 14}
  - {at: 17min, event: pods, app: api, replicas: 15}
  - {at: 26min, event: pods, app: api, replicas: 29}
  - {at: 35min, event: pods, app: cache, replicas: 22}
  - {at: 44min, event: pods, app: web, replicas: 14}
  - {at: 53min, event: pods, app: web, replicas: 18}
  - {at: 62min, event: pods, app: cache, replicas: 19}
  - {at: 71min, event: pods, app: cache, replicas: 21}
  - {at: 80min, event: pods, app: web, replicas: 19}
  - {at: 89min, event: pods, app: web, replicas: 14}
  - {at: 98min, event: pods, app: api, replicas: 15}
  - {at: 107min, event: pods, app: api, replicas: 13}
expect: {waiting: 0, cost: 5.2, evictions: 40}
