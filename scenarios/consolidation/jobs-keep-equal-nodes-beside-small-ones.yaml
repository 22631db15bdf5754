# Short Jobs should not keep the four large nodes of a rush if small ones are on offer too.
end: 240min
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      nodes: {provider: cloud, resources: {cpu: 16, memory: 64Gi}, max: 20, price: 0.8}
      small: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 20, price: 0.22}
timeline:
  - {at: 0s, event: pods, app: rush, replicas: 4, requests: {cpu: 10, memory: 2Gi}, job: true}
  - {at: 30min, event: pods, app: rush, replicas: 0, job: true}
  - {at: 12min, event: pods, app: test-a, replicas: 4, requests: {cpu: 1, memory: 1Gi}, every: 15min, job: true}
  - {at: 26min, event: pods, app: test-a, replicas: 0, every: 15min, job: true}
  - {at: 17min, event: pods, app: test-b, replicas: 4, requests: {cpu: 1, memory: 1Gi}, every: 15min, job: true}
  - {at: 31min, event: pods, app: test-b, replicas: 0, every: 15min, job: true}
  - {at: 22min, event: pods, app: test-c, replicas: 4, requests: {cpu: 1, memory: 1Gi}, every: 15min, job: true}
  - {at: 36min, event: pods, app: test-c, replicas: 0, every: 15min, job: true}
expect:
  cost: 6
  failed: 0
