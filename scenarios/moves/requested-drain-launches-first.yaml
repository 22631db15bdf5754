# An operator drains the only node. Its pods are evicted once a new node is up, so none waits for a boot.
end: 20min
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
  - {at: 5min, event: operator, action: drain, pool: general}
expect: {wait: 15s, evictions: 3, launched: 1, machines: {general: 1}}
