# The pods fit on two of three nodes. With `consolidate_after: 0s`, the third one still waits for Ostler's five minutes.
end: 270s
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
        scale_down: {consolidate_after: 0s}
machines: {general: 3}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 6, requests: {cpu: 1}}
  - {at: 0s, every: 4min, event: pods, app: tool, replicas: 1, requests: {cpu: 50m}, rollout: true}
expect: {machines: {general: 3}, evictions: 0}
