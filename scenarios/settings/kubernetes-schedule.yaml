# Scenarios begin on a Monday at 13:46 UTC. Two machines are ready when the work comes, and go after 14:20.
end: 45min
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
        schedule: {afternoon: {min: 2, days: [mon], from: "14:00", lasts: 20min}} # the setting
timeline:
  - {at: 25min, event: pods, app: web, replicas: 2, requests: {cpu: 3}}
  - {at: 26min, event: pods, app: web, replicas: 0, requests: {cpu: 3}}
expect:
  machines: {node: 0}
  launched: 2
  wait: 10s
  reasons: [scheduled_min]
