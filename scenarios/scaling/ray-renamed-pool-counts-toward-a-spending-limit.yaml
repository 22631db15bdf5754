# Two busy machines use up the limit. That stays so when their pool gets another name, and Ostler restarts.
end: 15min
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  ray:
    kind: ray
    limits: {per_hour: 1}
    pools:
      workers: {provider: cloud, resources: {CPU: 8}, price: 0.5, max: 8}
timeline:
  - {at: 0s, event: tasks, count: 6, shape: {CPU: 8}, lasts: 2h}
  - {at: 4min, event: remove_pool, pool: workers, rename: cpu}
  - {at: 8min, event: restart}
expect:
  launched: 2
  failed: 0
