# A node has been empty for most of its `consolidate_after` when a short Job runs on it. It then stays for another hour.
end: 115min
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      batch:
        provider: cloud
        resources: {cpu: 4, memory: 16Gi}
        max: 10
        price: 0.2
        scale_down: {consolidate: false, utilization_threshold: 0, consolidate_after: 1h}
machines: {batch: 1}
timeline:
  - {at: 55min, event: pods, app: build, job: true, replicas: 1, requests: {cpu: 3}}
  - {at: 56min, event: pods, app: build, replicas: 0}
expect: {machines: {batch: 1}}
