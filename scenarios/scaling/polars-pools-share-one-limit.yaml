# The limit allows three workers in all, and not in each pool. The scheduler is told so, and does not wait for more.
end: 8min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  polars:
    kind: polars
    limits: {per_hour: 6}
    pools:
      east: {provider: cloud, price: 2, max: 8}
      west: {provider: cloud, price: 2, max: 8}
timeline:
  - {at: 30s, event: query, workers: 5, lasts: 1h}
expect:
  launched: 3
  waiting: 0
  wait: 90s
