# The machine of a single deleted node is terminated after `unready`.
end: 35min
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, price: 0.2, max: 10}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 5, requests: {cpu: 3}}
  - {at: 10min, event: delete_nodes, percent: 20, lasts: 2h}
expect:
  machines: {general: 5}
  failed: 0
  waiting: 0
  reasons: [node_deleted, node_lost]
