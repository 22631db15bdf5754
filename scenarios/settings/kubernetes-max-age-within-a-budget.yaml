# Three nodes are too old, but only one may go per hour. No replacement stands idle for the others.
end: 50min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  main:
    kind: kubernetes
    scale_down:
      unneeded: 1min
      delay_after_add: 1min
      budgets: {slowly: {nodes: 1, within: 1h, reasons: [outdated]}} # the setting
    pools:
      node:
        provider: cloud
        resources: {cpu: 4, memory: 16Gi}
        max: 6
        max_age: 30min # the setting
timeline:
  - {at: 0s, event: pods, app: web, replicas: 3, requests: {cpu: 3}}
expect:
  machines: {node: 3}
  launched: 4
  reasons: [removed_expired]
