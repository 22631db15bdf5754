# Pods never become ready on the new image. However often Ostler restarts, the renewal stops at a quarter of the app.
end: 3h
speed: {poll: 10s}
providers:
  cloud: {boots: 60s, stops: 30s}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 20, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 20, requests: {cpu: 1}, startup: 30s}
  - {at: 9min, event: pods, app: web, replicas: 20, startup: 24h}
  - {at: 10min, event: outdate, pool: general}
  - {at: 13min, event: restart, every: 7min}
expect: {available: {web: 15}, evictions: 5}
