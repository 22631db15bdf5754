# One of two nodes is unneeded for 25 minutes, while pods keep arriving. Then the load returns, so a drain would have
# moved its pods for nothing.
end: 1h
providers: {cloud: {boots: 60s}}
workloads:
  prod:
    kind: kubernetes
    pools:
      nodes: {provider: cloud, resources: {cpu: 8.5, memory: 32Gi}, max: 5, price: 0.4}
timeline:
  - {at: 0s, event: pods, app: peak, replicas: 2, requests: {cpu: 4400m}}
  - {at: 2min, event: pods, app: web, replicas: 8, requests: {cpu: 1}}
  - {at: 5min, event: pods, app: peak, replicas: 0}
  - {at: 12min, event: pods, app: small, replicas: 1, requests: {cpu: 10m}}
  - {at: 24min, event: pods, app: small, replicas: 2}
  - {at: 30min, event: pods, app: peak, replicas: 2}
expect: {waiting: 0, evictions: 0, machines: {nodes: 2}}
