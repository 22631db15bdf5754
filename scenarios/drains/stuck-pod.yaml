# The kubelet cannot end a pod. The node is removed a minute after its deadline.
end: 3min
providers:
  cloud: {}
workloads:
  prod:
    kind: kubernetes
    scale_down: {unneeded: 2s, delay_after_failure: 1h}
    drain: {timeout: 10s, settle: 500ms, load_balancers: 2s}
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 2}
timeline:
  - {at: 0s, event: pods, app: batch, replicas: 1, requests: {cpu: 3, memory: 8Gi}}
  - {at: 10s, event: pods, app: web, replicas: 1, requests: {cpu: 100m}, grace_period: 1s, stuck: true}
  - {at: 20s, event: pods, app: db, replicas: 1, requests: {cpu: 3, memory: 8Gi}, min_available: 1}
  - {at: 40s, event: pods, app: batch, replicas: 0}
expect:
  failed: 0
  waiting: 0
  evictions: 1
  machines: {general: 1}
