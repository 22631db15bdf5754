# Eight small nodes expire together under a budget of one. They become one large node, and each pod moves once.
end: 90min
speed: {poll: 10s}
providers:
  cloud: {boots: 60s, stops: 30s}
workloads:
  prod:
    kind: kubernetes
    scale_down: {budgets: {slowly: {nodes: 1}}}
    pools:
      general:
        provider: cloud
        max: 20
        max_age: 1h
        offerings:
          small: {resources: {cpu: 2, memory: 8Gi}, price: 0.1}
          large: {resources: {cpu: 16, memory: 64Gi}, price: 0.78}
machines: {general/small: 8}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 8, requests: {cpu: 1900m}}
expect: {evictions: 8, launched: 1, machines: {general/large: 1, general/small: 0}}
