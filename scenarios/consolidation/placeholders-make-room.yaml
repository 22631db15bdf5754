# Pods of a low priority are preempted, so that the real ones start at once.
end: 20min
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      nodes: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 1, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: placeholder, replicas: 2, requests: {cpu: 2, memory: 1Gi}, priority: -1}
  - {at: 10min, event: pods, app: web, replicas: 1, requests: {cpu: 2, memory: 1Gi}}
expect:
  waiting: 1
  available: {web: 1}
