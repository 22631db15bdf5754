# The first new node for a requested drain never joins. The drain waits for the second.
end: 40min
speed: {poll: 5s}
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
  - {at: 19min, event: never_join}
  - {at: 20min, event: operator, action: drain, pool: general, lasts: 1h}
expect: {wait: 20s, evictions: 3}
