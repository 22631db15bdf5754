# A restart or a jump of the clock in the middle of a replacement should buy no node twice.
end: 150min
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      small: {provider: cloud, resources: {cpu: 2, memory: 8Gi}, max: 20, price: 0.1}
      large: {provider: cloud, resources: {cpu: 16, memory: 64Gi}, max: 20, price: 0.8}
timeline:
  - {at: 0s, event: pods, app: import, replicas: 6, requests: {cpu: 14, memory: 8Gi}}
  - {at: 2min, event: pods, app: ingress, replicas: 6, requests: {cpu: 0.2, memory: 1Gi}, anti_affinity: kubernetes.io/hostname, min_available: 5, startup: 3min}
  - {at: 20min, event: pods, app: import, replicas: 0}
  - {at: 36min, event: restart}
  - {at: 42min, event: clock, forward: 1h}
expect:
  machines: {large: 0}
  launched: 12
  available: {ingress: 5}
