# Six nodes are renewed together, although their pods can move only as the emptied nodes disappear.
end: 25min
speed: {poll: 10s}
providers:
  cloud: {boots: 60s, stops: 30s}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
    scale_down: {budgets: {some: {nodes: 30%}}}
    pools:
      general: {provider: cloud, resources: {cpu: 8, memory: 32Gi}, price: 0.4, max: 100}
timeline:
  - {at: 0s, event: daemon_set, requests: {cpu: 200m}}
  - {at: 0s, event: pods, app: web, replicas: 140, requests: {cpu: 1}, spread: kubernetes.io/hostname, grace_period: 30s}
  - {at: 5min, event: outdate, pool: general}
expect:
  failed: 0
  waiting: 0
  evictions: 140
  machines: {general: 20}
