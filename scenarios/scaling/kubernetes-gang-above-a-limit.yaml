# A PodGroup that the limit does not allow gets no node, and another pod gets its own.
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
  - {at: 0s, event: pods, app: train, replicas: 6, requests: {cpu: 3}, gang: true}
  - {at: 0s, event: pods, app: web, replicas: 1, requests: {cpu: 3}}
expect:
  launched: 1
  available: {web: 1}
