# A slightly dearer launch spares a further node for the pods that the scheduler leaves over.
end: 10min
speed: {poll: 60s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      c2: {provider: cloud, resources: {cpu: 1.8, memory: 3540Mi}, max: 100, price: 0.085}
      c4: {provider: cloud, resources: {cpu: 3.8, memory: 7380Mi}, max: 100, price: 0.17}
      m2: {provider: cloud, resources: {cpu: 1.8, memory: 7380Mi}, max: 100, price: 0.096}
      m16: {provider: cloud, resources: {cpu: 15.8, memory: 61140Mi}, max: 100, price: 0.768}
      m32: {provider: cloud, resources: {cpu: 31.8, memory: 122580Mi}, max: 100, price: 1.536}
timeline:
  - {at: 0min, event: pods, app: db, replicas: 2, requests: {cpu: 1000m, memory: 1000Mi}, anti_affinity: kubernetes.io/hostname}
  - {at: 0min, event: pods, app: web, replicas: 12, requests: {cpu: 500m, memory: 3000Mi}}
  - {at: 0min, event: pods, app: api, replicas: 8, requests: {cpu: 3000m, memory: 12000Mi}}
expect: {waiting: 0, cost: 0.35}
