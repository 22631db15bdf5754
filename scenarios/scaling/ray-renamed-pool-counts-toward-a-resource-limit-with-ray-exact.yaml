# With `ray-exact` too, the machines of a renamed pool keep their share of `limits.resources`.
end: 15min
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  ray:
    kind: ray
    limits: {resources: {CPU: 16}}
    policy: {scoring: ray-exact}
    pools:
      workers: {provider: cloud, resources: {CPU: 8}, price: 0.5, max: 8}
timeline:
  - {at: 0s, event: tasks, count: 6, shape: {CPU: 8}, lasts: 2h}
  - {at: 4min, event: remove_pool, pool: workers, rename: cpu}
expect:
  launched: 2
  failed: 0
