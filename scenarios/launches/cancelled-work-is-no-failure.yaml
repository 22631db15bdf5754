# Pods that are deleted while their nodes boot leave the pool open for the next one.
end: 10min
speed: {poll: 10s, call: 250ms}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: a, replicas: 2, requests: {cpu: 3}}
  - {at: 30s, event: pods, app: a, replicas: 0, requests: {cpu: 3}}
  - {at: 3min, event: pods, app: a, replicas: 4, requests: {cpu: 3}}
  - {at: 3min30s, event: pods, app: a, replicas: 0, requests: {cpu: 3}}
  - {at: 6min, event: pods, app: b, replicas: 6, requests: {cpu: 3}}
expect: {waiting: 0, wait: 90s}
