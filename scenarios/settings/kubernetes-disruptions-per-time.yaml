# Six nodes become empty. Two go every ten minutes, and a restart does not reset the count.
end: 22min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  main:
    kind: kubernetes
    scale_down:
      unneeded: 1min
      delay_after_add: 1min
      budgets: {slowly: {nodes: 2, within: 10min, per: zone}} # the setting
    pools:
      node:
        provider: cloud
        resources: {cpu: 4, memory: 16Gi}
        max: 6
        labels: {zone: a}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 6, requests: {cpu: 3}}
  - {at: 5min, event: pods, app: web, replicas: 0, requests: {cpu: 3}}
  - {at: 8min, event: restart}
expect:
  machines: {node: 2}
