# Small nodes that came one app at a time should be merged, although each app's replicas avoid one another.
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
  - {at: 0min, event: pods, app: app-0, replicas: 3, requests: {cpu: 0.9, memory: 2Gi}, anti_affinity: kubernetes.io/hostname}
  - {at: 3min, event: pods, app: app-1, replicas: 3, requests: {cpu: 0.9, memory: 2Gi}, anti_affinity: kubernetes.io/hostname}
  - {at: 6min, event: pods, app: app-2, replicas: 3, requests: {cpu: 0.9, memory: 2Gi}, anti_affinity: kubernetes.io/hostname}
  - {at: 9min, event: pods, app: app-3, replicas: 3, requests: {cpu: 0.9, memory: 2Gi}, anti_affinity: kubernetes.io/hostname}
  - {at: 12min, event: pods, app: app-4, replicas: 3, requests: {cpu: 0.9, memory: 2Gi}, anti_affinity: kubernetes.io/hostname}
  - {at: 15min, event: pods, app: app-5, replicas: 3, requests: {cpu: 0.9, memory: 2Gi}, anti_affinity: kubernetes.io/hostname}
  - {at: 18min, event: pods, app: app-6, replicas: 3, requests: {cpu: 0.9, memory: 2Gi}, anti_affinity: kubernetes.io/hostname}
  - {at: 21min, event: pods, app: app-7, replicas: 3, requests: {cpu: 0.9, memory: 2Gi}, anti_affinity: kubernetes.io/hostname}
expect:
  waiting: 0
  cost: 10
