# The surge of a rolling update gets a node, which goes again. Three quarters of the replicas are always available.
end: 1h
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      nodes: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 20, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 8, requests: {cpu: 1, memory: 1Gi}, startup: 2min, min_available: 6}
  - {at: 10min, event: pods, app: web, replicas: 8, rollout: true}
expect:
  machines: {nodes: 2}
  reasons: [launch_demand]
  available: {web: 6}
