# Nodes that suit all pods of the cluster need fewer replacements than nodes that fit the pending ones.
end: 2h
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
timeline:
  - {at: 0min, event: pods, app: web, replicas: 10, requests: {cpu: 250m, memory: 500Mi}}
  - {at: 0min, event: pods, app: api, replicas: 26, requests: {cpu: 250m, memory: 500Mi}}
  - {at: 0min, event: pods, app: cache, replicas: 5, requests: {cpu: 500m, memory: 500Mi}}
  - {at: 8min, event: pods, app: api, replicas: 39}
  - {at: 17min, event: pods, app: api, replicas: 49}
  - {at: 26min, event: pods, app: api, replicas: 53}
  - {at: 35min, event: pods, app: api, replicas: 53}
  - {at: 44min, event: pods, app: api, replicas: 58}
  - {at: 53min, event: pods, app: web, replicas: 16}
  - {at: 62min, event: pods, app: cache, replicas: 4}
  - {at: 71min, event: pods, app: api, replicas: 56}
  - {at: 80min, event: pods, app: cache, replicas: 2}
  - {at: 89min, event: pods, app: cache, replicas: 2}
  - {at: 98min, event: pods, app: web, replicas: 4}
  - {at: 107min, event: pods, app: api, replicas: 54}
expect: {waiting: 0, evictions: 5}
