# The pods fit on two of three nodes, and new pods keep arriving. The third node is closed to them, and is removed an hour
# after the first rollout has stopped a pod there.
end: 70min
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        resources: {cpu: 4, memory: 16Gi}
        max: 10
        price: 0.2
        scale_down: {consolidate_after: 1h}
machines: {general: 3}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 6, requests: {cpu: 1}}
  - {at: 0s, every: 4min, event: pods, app: tool, replicas: 1, requests: {cpu: 50m}, rollout: true}
expect: {machines: {general: 2}}
