# The busy workers of a removed pool leave room for only two more, although the next query wants four.
end: 15min
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  polars:
    kind: polars
    limits: {per_hour: 8}
    pools:
      large: {provider: cloud, price: 3, max: 8}
      small: {provider: cloud, price: 1, max: 8}
timeline:
  - {at: 0s, event: query, workers: 2, lasts: 1h}
  - {at: 4min, event: remove_pool, pool: large}
  - {at: 8min, event: query, workers: 4, lasts: 1h}
expect:
  machines: {large: 2, small: 2}
  launched: 4
  failed: 0
