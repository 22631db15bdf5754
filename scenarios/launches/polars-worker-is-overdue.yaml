# A query does not wait for the timeout of a worker that never gets ready.
end: 4min
speed: {poll: 10s, call: 250ms}
providers:
  cloud: {boots: 10s}
workloads:
  prod:
    kind: polars
    ready: {start_deadline: 15min}
    pools:
      general: {provider: cloud, max: 10}
timeline:
  - {at: 0s, event: never_join}
  - {at: 1s, event: query, workers: 3, lasts: 1min}
expect: {waiting: 0, launched: 4, reasons: [start_overdue]}
