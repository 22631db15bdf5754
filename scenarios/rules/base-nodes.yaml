# The first pods get large nodes, and later ones small nodes.
end: 2h
speed: {poll: 60s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      c16: {provider: cloud, resources: {cpu: 15.8, memory: 30420Mi}, max: 100, price: 0.68}
      m4: {provider: cloud, resources: {cpu: 3.8, memory: 15060Mi}, max: 100, price: 0.192}
      m8: {provider: cloud, resources: {cpu: 7.8, memory: 30420Mi}, max: 100, price: 0.384}
      m16: {provider: cloud, resources: {cpu: 15.8, memory: 61140Mi}, max: 100, price: 0.768}
      r16: {provider: cloud, resources: {cpu: 15.8, memory: 122580Mi}, max: 100, price: 1.008}
timeline:
  - {at: 0min, event: pods, app: web, replicas: 11, requests: {cpu: 250m, memory: 500Mi}}
  - {at: 0min, event: pods, app: api, replicas: 25, requests: {cpu: 250m, memory: 250Mi}}
  - {at: 0min, event: pods, app: cache, replicas: 8, requests: {cpu: 1000m, memory: 2000Mi}}
  - {at: 8min, event: pods, app: cache, replicas: 15}
  - {at: 17min, event: pods, app: web, replicas: 22}
  - {at: 26min, event: pods, app: web, replicas: 20}
  - {at: 35min, event: pods, app: api, replicas: 27}
  - {at: 44min, event: pods, app: web, replicas: 26}
  - {at: 53min, event: pods, app: api, replicas: 38}
  - {at: 62min, event: pods, app: web, replicas: 20}
  - {at: 71min, event: pods, app: api, replicas: 31}
  - {at: 80min, event: pods, app: api, replicas: 30}
  - {at: 89min, event: pods, app: cache, replicas: 12}
  - {at: 98min, event: pods, app: api, replicas: 26}
  - {at: 107min, event: pods, app: cache, replicas: 2}
expect: {waiting: 0, cost: 2.8}
