# While the load changes, a small saving does not pay for a replacement.
end: 2h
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
  - {at: 0min, event: pods, app: web, replicas: 30, requests: {cpu: 1000m, memory: 4000Mi}}
  - {at: 0min, event: pods, app: api, replicas: 9, requests: {cpu: 500m, memory: 1000Mi}}
  - {at: 0min, event: pods, app: cache, replicas: 27, requests: {cpu: 1000m, memory: 1000Mi}}
  - {at: 8min, event: pods, app: cache, replicas: 30}
  - {at: 17min, event: pods, app: api, replicas: 19}
  - {at: 26min, event: pods, app: cache, replicas: 44}
  - {at: 35min, event: pods, app: api, replicas: 31}
  - {at: 44min, event: pods, app: cache, replicas: 50}
  - {at: 53min, event: pods, app: web, replicas: 28}
  - {at: 62min, event: pods, app: api, replicas: 31}
  - {at: 71min, event: pods, app: api, replicas: 29}
  - {at: 80min, event: pods, app: api, replicas: 31}
  - {at: 89min, event: pods, app: web, replicas: 19}
  - {at: 98min, event: pods, app: web, replicas: 12}
  - {at: 107min, event: pods, app: web, replicas: 3}
expect: {waiting: 0, evictions: 37}
