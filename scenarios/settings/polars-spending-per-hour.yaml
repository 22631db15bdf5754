# Queries would use six workers. The limit pays for three.
end: 10min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  main:
    kind: polars
    ready: {probe: running}
    limits: {per_hour: 3} # the setting
    pools:
      first:
        provider: cloud
        max: 2
        price: 1
      second:
        provider: cloud
        max: 4
        price: 1
timeline:
  - {at: 10s, every: 1s, until: 15s, event: query, lasts: 1h}
expect:
  machines: {first: 2, second: 1}
  reasons: [limit_reached]
