# Every node loses a core to a DaemonSet, so one large node is cheaper than six small ones.
end: 30min
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      small: {provider: cloud, resources: {cpu: 2, memory: 8Gi}, max: 20, price: 0.1}
      large: {provider: cloud, resources: {cpu: 8, memory: 32Gi}, max: 20, price: 0.42}
timeline:
  - {at: 0s, event: daemon_set, requests: {cpu: 1, memory: 1Gi}}
  - {at: 0s, event: pods, app: web, replicas: 6, requests: {cpu: 1, memory: 1Gi}}
  - {at: 10min, event: pods, app: web, replicas: 8}
expect:
  machines: {large: 1, small: 1}
  waiting: 0
