# Nodes that cost a tenth too much take 90 minutes to pay for their moves, and then wait for `unneeded`.
end: 104min
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      old: {provider: cloud, resources: {cpu: 16}, max: 100, price: 0.80}
      new: {provider: cloud, resources: {cpu: 16}, max: 100, price: 0.72}
machines: {old: 4}
timeline:
  - {at: 0s, event: pods, app: api, replicas: 64, requests: {cpu: 1}}
expect: {waiting: 0, machines: {old: 4, new: 0}}
