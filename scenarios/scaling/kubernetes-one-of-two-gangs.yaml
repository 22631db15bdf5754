# The limit allows one of two PodGroups. That one gets all its nodes, and the other none.
end: 20min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  prod:
    kind: kubernetes
    limits: {per_hour: 5}
    pools:
      a: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 4, price: 1}
      b: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 4, price: 1}
timeline:
  - {at: 0s, event: pods, app: first, replicas: 3, requests: {cpu: 3}, gang: true}
  - {at: 0s, event: pods, app: second, replicas: 3, requests: {cpu: 3}, gang: true}
expect:
  launched: 3
  waiting: 3
