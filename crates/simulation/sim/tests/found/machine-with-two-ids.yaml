# A provider that lists its machines under another id until they run: they were taken for gone, others were launched, and
# the pool had to rest.
end: 5min
providers:
  cloud: {appears: 1s, boots: 20s, stops: 5s, renames: true}
workloads:
  web:
    kind: kubernetes
    scale_down: {unneeded: 1min, delay_after_add: 30s}
    pools:
      nodes: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 3}
timeline:
  - {at: 10s, event: pods, app: shop, replicas: 6, requests: {cpu: 1, memory: 1Gi, pods: 1}}
expect: {launched: 2, wait: 1min}
