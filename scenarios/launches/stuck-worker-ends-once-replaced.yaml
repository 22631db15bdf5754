# A Polars worker that never gets ready is terminated once its replacement is ready.
end: 5min
speed: {poll: 10s, call: 250ms}
providers: {cloud: {boots: 10s}}
workloads:
  prod:
    kind: polars
    ready: {start_deadline: 15min}
    pools:
      general: {provider: cloud, max: 10, price: 6}
timeline:
  - {at: 0s, event: never_join}
  - {at: 1s, event: query, workers: 3, lasts: 1h}
expect: {waiting: 0, failed: 0, machines: {general: 3}}
