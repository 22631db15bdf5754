# New pods avoid the emptiest nodes, so fewer are evicted when the load falls.
end: 3h
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      m4: {provider: cloud, resources: {cpu: 3.8, memory: 15060Mi}, max: 100, price: 0.192}
      m8: {provider: cloud, resources: {cpu: 7.8, memory: 30420Mi}, max: 100, price: 0.384}
      m16: {provider: cloud, resources: {cpu: 15.8, memory: 61140Mi}, max: 100, price: 0.768}
      r16: {provider: cloud, resources: {cpu: 15.8, memory: 122580Mi}, max: 100, price: 1.008}
timeline:
  - {at: 0min, event: pods, app: web, replicas: 26, requests: {cpu: 1000m, memory: 1000Mi}}
  - {at: 0min, event: pods, app: api, replicas: 30, requests: {cpu: 500m, memory: 1000Mi}}
  - {at: 0min, event: pods, app: cache, replicas: 27, requests: {cpu: 1000m, memory: 1000Mi}}
  - {at: 8min, event: pods, app: api, replicas: 38}
  - {at: 17min, event: pods, app: api, replicas: 43}
  - {at: 26min, event: pods, app: api, replicas: 47}
  - {at: 35min, event: pods, app: api, replicas: 48}
  - {at: 44min, event: pods, app: api, replicas: 59}
  - {at: 53min, event: pods, app: cache, replicas: 32}
  - {at: 62min, event: pods, app: web, replicas: 19}
  - {at: 71min, event: pods, app: web, replicas: 14}
  - {at: 80min, event: pods, app: api, replicas: 55}
  - {at: 89min, event: pods, app: cache, replicas: 22}
  - {at: 98min, event: pods, app: cache, replicas: 17}
  - {at: 107min, event: pods, app: web, replicas: 7}
expect: {waiting: 0, evictions: 20}
