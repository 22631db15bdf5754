# A pool of three nodes launches each replacement first, in room that pending pods do not get.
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
        min: 3
        max: 4
        renewal_room: 1
timeline:
  - {at: 0s, event: pods, app: web, replicas: 3, requests: {cpu: 3}}
  - {at: 5min, event: outdate, pool: reserved}
  - {at: 25min, event: pods, app: more, replicas: 1, requests: {cpu: 3}}
expect:
  machines: {reserved: 3}
  launched: 6
  waiting: 1
  available: {web: 2}
  reasons: [removed_outdated]
