# The only node stops answering. Its pods fit on no other node, and their budget allows no disruption.
end: 20min
providers:
  cloud: {boots: 30s}
workloads:
  prod:
    kind: kubernetes
    scale_down: {unready: 1min}
    pools:
      general: {provider: cloud, max: 3, resources: {cpu: 4, memory: 16Gi}, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: database, replicas: 1, requests: {cpu: 1}}
  - {at: 0s, event: pods, app: web, replicas: 2, requests: {cpu: 1}, min_available: 2}
  - {at: 10min, event: not_ready, percent: 100, lasts: 1h}
expect: {waiting: 0, launched: 2, reasons: [node_unready, removed_unready]}
