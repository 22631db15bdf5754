# Scenarios begin on a Monday at 13:46 UTC. Two machines are ready when the work comes, and go after 14:20.
end: 50min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  main:
    kind: polars
    ready: {probe: running}
    pools:
      node:
        provider: cloud
        max: 4
        schedule: {afternoon: {min: 2, days: [mon], from: "14:00", lasts: 20min}} # the setting
timeline:
  - {at: 25min, event: query, workers: 2}
expect:
  machines: {node: 0}
  launched: 2
  wait: 10s
  reasons: [scheduled_min]
