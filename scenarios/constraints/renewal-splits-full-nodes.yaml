# Full nodes whose apps have an anti-affinity should be renewed by nodes that cost about the same, not by one for each pod.
end: 4h
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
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
  - {at: 0s, event: pods, app: import, replicas: 3, requests: {cpu: 7, memory: 8Gi}, anti_affinity: kubernetes.io/hostname}
  - {at: 3min, event: pods, app: import, replicas: 0}
  - {at: 3min, event: pods, app: app-0, replicas: 3, requests: {cpu: 0.9, memory: 2Gi}, anti_affinity: kubernetes.io/hostname}
  - {at: 3min, event: pods, app: app-1, replicas: 3, requests: {cpu: 0.9, memory: 2Gi}, anti_affinity: kubernetes.io/hostname}
  - {at: 3min, event: pods, app: app-2, replicas: 3, requests: {cpu: 0.9, memory: 2Gi}, anti_affinity: kubernetes.io/hostname}
  - {at: 3min, event: pods, app: app-3, replicas: 3, requests: {cpu: 0.9, memory: 2Gi}, anti_affinity: kubernetes.io/hostname}
  - {at: 3min, event: pods, app: app-4, replicas: 3, requests: {cpu: 0.9, memory: 2Gi}, anti_affinity: kubernetes.io/hostname}
  - {at: 3min, event: pods, app: app-5, replicas: 3, requests: {cpu: 0.9, memory: 2Gi}, anti_affinity: kubernetes.io/hostname}
  - {at: 3min, event: pods, app: app-6, replicas: 3, requests: {cpu: 0.9, memory: 2Gi}, anti_affinity: kubernetes.io/hostname}
  - {at: 3min, event: pods, app: app-7, replicas: 3, requests: {cpu: 0.9, memory: 2Gi}, anti_affinity: kubernetes.io/hostname}
  - {at: 30min, event: outdate, pool: general/m8}
expect:
  waiting: 0
  cost: 5.5
