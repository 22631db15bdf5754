# When every spot node is taken away within minutes, pods should get an on-demand node for a while.
end: 6h
speed: {poll: 15s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      spot: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 20, price: 0.07}
      on-demand: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 20, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 4, requests: {cpu: 1, memory: 2Gi}, min_available: 3}
  - {at: 5min, every: 5min, event: reclaim, pool: spot}
expect:
  launched: 20
  reasons: [pool_loses_machines]
