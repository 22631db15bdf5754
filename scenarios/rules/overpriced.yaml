# Small Jobs stop coming to a large node that only they keep.
end: 4h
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
  - {at: 0min, event: pods, app: large, replicas: 1, requests: {cpu: 14000m, memory: 8000Mi}, job: true}
  - {at: 10min, event: pods, app: large, replicas: 0, job: true}
  - {at: 2min, event: pods, app: web, replicas: 3, requests: {cpu: 3000m, memory: 18000Mi}}
  - {at: 4min, event: pods, app: job0, replicas: 1, requests: {cpu: 250m, memory: 500Mi}, job: true, every: 30min}
  - {at: 25min, event: pods, app: job0, replicas: 0, job: true, every: 30min}
  - {at: 21min, event: pods, app: job1, replicas: 1, requests: {cpu: 500m, memory: 1000Mi}, job: true, every: 60min}
  - {at: 63min, event: pods, app: job1, replicas: 0, job: true, every: 60min}
expect: {waiting: 0, cost: 3.6}
