# A node is unneeded while its last pods still take minutes to stop. It waits for them, and other pods get their nodes meanwhile.
end: 40min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s}
workloads:
  main:
    kind: kubernetes
    scale_down: {unneeded: 1min, delay_after_add: 10s}
    pools:
      node: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, price: 0.2, max: 4}
timeline:
  - {at: 0s, event: pods, app: queue, replicas: 2, requests: {cpu: 1500m}, grace_period: 20min}
  - {at: 5min, event: pods, app: queue, replicas: 0}
  - {at: 10min, event: pods, app: web, replicas: 1, requests: {cpu: 3}}
expect:
  machines: {node: 1}
  launched: 2
  wait: 1min
