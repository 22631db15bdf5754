# One full node with a movable pod does not keep a node for every replica of a spread over hosts for ever.
end: 6h
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 100
        offerings:
          m2: {resources: {cpu: 1.8, memory: 7Gi}, price: 0.096}
          m4: {resources: {cpu: 3.8, memory: 15Gi}, price: 0.192}
          m8: {resources: {cpu: 7.8, memory: 31Gi}, price: 0.384}
          m16: {resources: {cpu: 15.8, memory: 63Gi}, price: 0.768}
          m32: {resources: {cpu: 31.8, memory: 127Gi}, price: 1.536}
timeline:
  - {at: 0s, event: daemon_set, requests: {cpu: 0.3, memory: 600Mi}}
  - {at: 0s, event: pods, app: db, replicas: 1, requests: {cpu: 1.3, memory: 1Gi}}
  - {at: 5min, event: pods, app: web, replicas: 20, requests: {cpu: 0.25, memory: 256Mi}, spread: kubernetes.io/hostname}
expect:
  waiting: 0
  cost: 6
