# Thirty nodes are renewed in four rounds. One at a time, that would take over twenty minutes.
end: 16min
speed: {poll: 5s}
providers:
  cloud: {boots: 40s}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
    scale_down: {budgets: {some: {nodes: 30%}}}
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 50, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 90, requests: {cpu: 1200m}, grace_period: 30s}
  - {at: 5min, event: outdate, pool: general}
expect:
  failed: 0
  waiting: 0
  evictions: 90
  launched: 60
  machines: {general: 30}
