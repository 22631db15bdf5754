# The pods of a PodGroup wait for its slowest node. That is no reason to give up the nodes that are ready.
end: 30min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  prod:
    kind: kubernetes
    pools:
      a: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 2, price: 0.5}
      b: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 4, price: 1, template: {boot: 12min}}
timeline:
  - {at: 0s, event: pods, app: train, replicas: 3, requests: {cpu: 3}, gang: true}
expect:
  launched: 3
  waiting: 0
