# The pods fit on two small nodes, but not as the scheduler places them. Three small nodes are still far cheaper than the
# large one, so they should replace it.
end: 1h
providers:
  cloud: {boots: 30s}
workloads:
  prod:
    kind: kubernetes
    pools:
      large: {provider: cloud, resources: {cpu: 32, memory: 128Gi}, max: 10, price: 1.6}
      small: {provider: cloud, resources: {cpu: 6, memory: 24Gi}, max: 10, price: 0.3}
timeline:
  - {at: 0s, event: pods, app: import, replicas: 1, requests: {cpu: 20}}
  - {at: 2min, event: pods, app: api, replicas: 2, requests: {cpu: 3}}
  - {at: 2min, event: pods, app: web, replicas: 3, requests: {cpu: 2}}
  - {at: 5min, event: pods, app: import, replicas: 0}
expect: {waiting: 0, machines: {large: 0, small: 3}}
