# `ostler drain` terminates a machine that is held because its node and most others were deleted.
end: 20min
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, price: 0.2, max: 3}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 3, requests: {cpu: 3}}
  - {at: 10min, event: delete_nodes, percent: 100, lasts: 2h}
  - {at: 12min, event: operator, action: drain, pool: general}
expect:
  launched: 4
  reasons: [too_many_unready, removed_asked, node_lost]
