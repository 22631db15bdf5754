# The machines of deleted nodes are held like those of nodes that are not ready, so they can register again.
end: 1h
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, price: 0.2, min: 5, max: 5}
timeline:
  - {at: 0s, event: pods, app: train, replicas: 5, requests: {cpu: 3}, job: true}
  - {at: 10min, event: delete_nodes, percent: 80, lasts: 40min}
expect:
  launched: 5
  failed: 0
  waiting: 0
  reasons: [too_many_unready, node_deleted]
