# A pool is renamed while its machines boot. The group waits for them, and no others are bought.
end: 15min
providers:
  cloud: {boots: 4min, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      workers: {provider: cloud, resources: {CPU: 8}, price: 0.5, max: 8}
timeline:
  - {at: 0s, event: placement_group, count: 3, shape: {CPU: 8}, lasts: 2h}
  - {at: 90s, event: remove_pool, pool: workers, rename: cpu}
expect:
  launched: 3
  waiting: 0
