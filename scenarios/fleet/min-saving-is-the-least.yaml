# A user's `min_saving` also holds for waste that lasts.
end: 5h
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    scale_down: {min_saving: 15}
    pools:
      old: {provider: cloud, resources: {cpu: 16}, max: 100, price: 0.80}
      new: {provider: cloud, resources: {cpu: 16}, max: 100, price: 0.72}
machines: {old: 4}
timeline:
  - {at: 0s, event: pods, app: api, replicas: 64, requests: {cpu: 1}}
expect: {waiting: 0, evictions: 0}
