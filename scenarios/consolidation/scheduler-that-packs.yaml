# A scheduler that prefers full nodes keeps new Jobs off the large node by itself, also if Ostler closes no node.
scoring: MostAllocated
end: 3h
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    scale_down: {close: false}
    pools:
      small: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 5, price: 0.2, min: 1}
      large: {provider: cloud, resources: {cpu: 64, memory: 256Gi}, max: 20, price: 3.2}
timeline:
  - {at: 0s, event: pods, app: peak, replicas: 1, requests: {cpu: 60, memory: 8Gi}, job: true}
  - {at: 20min, event: pods, app: peak, replicas: 0, job: true}
  - {at: 5min, event: pods, app: build-a, replicas: 1, requests: {cpu: 1, memory: 2Gi}, every: 20min, job: true}
  - {at: 20min, event: pods, app: build-a, replicas: 0, every: 20min, job: true}
  - {at: 15min, event: pods, app: build-b, replicas: 1, requests: {cpu: 1, memory: 2Gi}, every: 20min, job: true}
  - {at: 30min, event: pods, app: build-b, replicas: 0, every: 20min, job: true}
expect:
  machines: {large: 0}
  failed: 0
  cost: 10
