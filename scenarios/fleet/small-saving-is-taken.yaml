# Nodes that cost a tenth too much are replaced after 105 minutes, and each pod moves once.
end: 116min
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
expect: {waiting: 0, evictions: 64, machines: {old: 0, new: 4}}
