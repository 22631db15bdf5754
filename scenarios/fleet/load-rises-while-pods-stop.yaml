# New pods do not bring back a large node whose own pods have all been evicted.
end: 28min
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      old: {provider: cloud, resources: {cpu: 128}, max: 1, price: 6.00}
      new: {provider: cloud, resources: {cpu: 16}, max: 100, price: 0.72}
machines: {old: 1}
timeline:
  - {at: 0s, event: pods, app: api, replicas: 32, requests: {cpu: 1}, grace_period: 4min}
  - {at: 20min, event: pods, app: web, replicas: 6, requests: {cpu: 1}}
expect: {waiting: 0, evictions: 32, machines: {old: 0, new: 3}}
