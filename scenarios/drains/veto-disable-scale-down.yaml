# An operator stops the drain while its first pod is terminating. The second pod and the node stay.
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
  - {at: 10s, event: pods, app: worker, replicas: 1, requests: {cpu: 100m}, grace_period: 60s}
  - {at: 11s, event: pods, app: operator, replicas: 1, requests: {cpu: 100m}, tolerations: ["ostler.dev/drain=preemption:NoSchedule"]}
  - {at: 20s, event: pods, app: db, replicas: 1, requests: {cpu: 3, memory: 8Gi}, min_available: 1}
  - {at: 40s, event: pods, app: batch, replicas: 0}
  - {at: 55s, event: operator, action: disable_scale_down, pool: general, lasts: 1h}
expect:
  failed: 0
  waiting: 0
  evictions: 1
  machines: {general: 2}
  reasons: [drain_stopped]
