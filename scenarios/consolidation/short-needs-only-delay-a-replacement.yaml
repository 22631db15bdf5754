# A node a quarter smaller would do, but only after about 80 minutes, since pods come and go. The large node is needed for
# 30 seconds every half hour, which should not undo that wait.
end: 2h
speed: {poll: 10s}
providers:
  cloud: {boots: 30s}
workloads:
  prod:
    kind: kubernetes
    pools:
      large: {provider: cloud, resources: {cpu: 16, memory: 64Gi}, max: 10, price: 1}
      medium: {provider: cloud, resources: {cpu: 12, memory: 48Gi}, max: 10, price: 0.75}
timeline:
  - {at: 0s, event: pods, app: import, replicas: 1, requests: {cpu: 15}}
  - {at: 1min, event: pods, app: import, replicas: 0}
  - {at: 1min, event: pods, app: web, replicas: 11, requests: {cpu: 1, memory: 4Gi}}
  - {at: 1min, event: pods, app: api, replicas: 1, requests: {cpu: 100m, memory: 400Mi}}
  - {at: 10min, every: 10min, event: pods, app: api, replicas: 1, rollout: true}
  - {at: 25min, every: 30min, until: 90min, event: pods, app: burst, replicas: 1, requests: {cpu: 4, memory: 16Gi}}
  - {at: 1530s, every: 30min, event: pods, app: burst, replicas: 0}
expect: {waiting: 0, machines: {large: 0, medium: 1}}
