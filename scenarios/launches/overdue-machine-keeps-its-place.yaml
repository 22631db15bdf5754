# An overdue machine counts toward the maximum. No later launch can show that it is stuck, so it stays until its timeout.
end: 18min
speed: {poll: 10s, call: 250ms}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 2, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: a, replicas: 1, requests: {cpu: 3}}
  - {at: 3min, event: never_join}
  - {at: 4min, event: pods, app: b, replicas: 1, requests: {cpu: 3}}
expect: {launched: 2, machines: {general: 2}, reasons: [start_overdue]}
