# Without prices, no node overspends.
end: 5h
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      old: {provider: cloud, resources: {cpu: 16}, max: 100}
      new: {provider: cloud, resources: {cpu: 16}, max: 100}
machines: {old: 4}
timeline:
  - {at: 0s, event: pods, app: api, replicas: 64, requests: {cpu: 1}}
expect: {waiting: 0, evictions: 0}
