# A pool at its maximum is renewed, one node at a time.
end: 30min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  main:
    kind: kubernetes
    replace_outdated: true
    scale_down: {unneeded: 1min, delay_after_add: 1min}
    pools:
      reserved:
        provider: cloud
        resources: {cpu: 4, memory: 16Gi}
        max: 3
        drain_first: true # the setting
timeline:
  - {at: 0s, event: pods, app: web, replicas: 3, requests: {cpu: 3}}
  - {at: 5min, event: outdate, pool: reserved}
expect:
  machines: {reserved: 3}
  launched: 6
  waiting: 0
  available: {web: 2}
  reasons: [removed_outdated, drained_first]
