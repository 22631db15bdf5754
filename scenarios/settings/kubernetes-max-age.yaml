# Both nodes are replaced after half an hour, and one of the two pods always runs.
end: 50min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  main:
    kind: kubernetes
    scale_down: {unneeded: 1min, delay_after_add: 1min}
    pools:
      node:
        provider: cloud
        resources: {cpu: 4, memory: 16Gi}
        max: 4
        max_age: 30min # the setting
timeline:
  - {at: 0s, event: pods, app: web, replicas: 2, requests: {cpu: 3}, min_available: 1}
expect:
  machines: {node: 2}
  launched: 4
  available: {web: 1}
  reasons: [removed_expired]
