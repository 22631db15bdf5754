# No new Job lands on a node that is about to be removed.
end: 4h
speed: {poll: 60s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      c4: {provider: cloud, resources: {cpu: 3.8, memory: 7380Mi}, max: 100, price: 0.17}
      c16: {provider: cloud, resources: {cpu: 15.8, memory: 30420Mi}, max: 100, price: 0.68}
      m2: {provider: cloud, resources: {cpu: 1.8, memory: 7380Mi}, max: 100, price: 0.096}
      m16: {provider: cloud, resources: {cpu: 15.8, memory: 61140Mi}, max: 100, price: 0.768}
      r8: {provider: cloud, resources: {cpu: 7.8, memory: 61140Mi}, max: 100, price: 0.504}
timeline:
  - {at: 0min, event: pods, app: large, replicas: 2, requests: {cpu: 14000m, memory: 8000Mi}, job: true}
  - {at: 30min, event: pods, app: large, replicas: 0, job: true}
  - {at: 2min, event: pods, app: web, replicas: 6, requests: {cpu: 1000m, memory: 6000Mi}}
  - {at: 44min, event: pods, app: job0, replicas: 1, requests: {cpu: 500m, memory: 3000Mi}, job: true, every: 60min}
  - {at: 74min, event: pods, app: job0, replicas: 0, job: true, every: 60min}
  - {at: 15min, event: pods, app: job1, replicas: 1, requests: {cpu: 500m, memory: 2000Mi}, job: true, every: 60min}
  - {at: 57min, event: pods, app: job1, replicas: 0, job: true, every: 60min}
  - {at: 52min, event: pods, app: job2, replicas: 1, requests: {cpu: 250m, memory: 500Mi}, job: true, every: 60min}
  - {at: 106min, event: pods, app: job2, replicas: 0, job: true, every: 60min}
expect: {waiting: 0, cost: 4}
