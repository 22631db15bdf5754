# Three nodes become empty. One goes, one has more time, and one is never removed.
end: 15min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  main:
    kind: kubernetes
    scale_down: {unneeded: 1min, delay_after_add: 1min}
    pools:
      usual:
        provider: cloud
        resources: {cpu: 4, memory: 16Gi}
        max: 1
      slow:
        provider: cloud
        resources: {cpu: 4, memory: 16Gi}
        max: 1
        scale_down: {unneeded: 1h} # the setting
      fixed:
        provider: cloud
        resources: {cpu: 4, memory: 16Gi}
        max: 1
        scale_down: {enabled: false} # the setting
timeline:
  - {at: 0s, event: pods, app: web, replicas: 3, requests: {cpu: 3}}
  - {at: 5min, event: pods, app: web, replicas: 0, requests: {cpu: 3}}
expect:
  machines: {usual: 0, slow: 1, fixed: 1}
