# Nodes that always take twelve minutes are never overdue.
end: 30min
speed: {poll: 10s, call: 250ms}
providers:
  cloud: {boots: 12min}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: a, replicas: 1, requests: {cpu: 3}}
  - {at: 15min, event: pods, app: b, replicas: 1, requests: {cpu: 3}}
expect: {waiting: 0, launched: 2}
