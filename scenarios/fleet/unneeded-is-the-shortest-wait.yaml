# A user's `unneeded` also holds for nodes that have paid for their moves.
end: 239min
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    scale_down: {unneeded: 4h, move_cost: 0s}
    pools:
      old: {provider: cloud, resources: {cpu: 16}, max: 100, price: 0.80}
      new: {provider: cloud, resources: {cpu: 16}, max: 100, price: 0.72}
machines: {old: 4}
timeline:
  - {at: 0s, event: pods, app: api, replicas: 64, requests: {cpu: 1}}
expect: {waiting: 0, evictions: 0}
