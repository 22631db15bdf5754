# A pod that selects a label which no pool has waits, and other pods get their node.
end: 1h
speed: {poll: 5s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      nodes: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 20, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: typo, replicas: 1, requests: {cpu: 1, memory: 1Gi}, node_selector: {disk: sdd}}
  - {at: 50min, event: pods, app: late, replicas: 1, requests: {cpu: 0.1, memory: 1Gi}}
expect:
  waiting: 1
  available: {late: 1}
