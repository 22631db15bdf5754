# Of ten outdated nodes with slow pods, the budget allows three at once. No further replacement is launched meanwhile.
end: 40min
speed: {poll: 5s}
providers:
  cloud: {boots: 40s}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
    scale_down: {budgets: {some: {nodes: 30%}}}
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 20, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 10, requests: {cpu: 3}, grace_period: 1h}
  - {at: 5min, event: outdate, pool: general}
expect:
  failed: 0
  waiting: 0
  evictions: 3
  machines: {general: 13}
