# Pods need longer to start than `drain.timeout`. The drains fail and are repeated, but no pod returns to an old node.
end: 3h
speed: {poll: 5s}
providers:
  cloud: {boots: 60s, stops: 30s}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 20, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 8, requests: {cpu: 1}, startup: 11min}
  - {at: 20min, event: outdate, pool: general}
expect: {waiting: 0, evictions: 8, available: {web: 6}}
