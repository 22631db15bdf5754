# An operator drains the only node while the provider refuses launches. The drain does not wait for one.
end: 8min
speed: {poll: 10s}
providers:
  cloud: {boots: 60s, stops: 30s}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 20, price: 0.2}
machines: {general: 1}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 3, requests: {cpu: 1}}
  - {at: 1min, event: refuse, pool: general, lasts: 1h}
  - {at: 5min, event: operator, action: drain, pool: general}
expect: {machines: {general: 0}}
