# The preferred pool would use up the limit with two workers, so the query gets its five from the cheaper one.
end: 8min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  polars:
    kind: polars
    limits: {per_hour: 6}
    pools:
      preferred: {provider: cloud, price: 3, max: 8}
      cheap: {provider: cloud, price: 1, max: 8}
timeline:
  - {at: 30s, event: query, workers: 5, lasts: 1h}
expect:
  machines: {preferred: 0, cheap: 5}
  waiting: 0
  wait: 90s
