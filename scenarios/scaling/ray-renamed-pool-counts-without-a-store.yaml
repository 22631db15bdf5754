# The store is lost after a rename. The old machines count like the pool of their size, so exactly one more fits.
end: 15min
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  ray:
    kind: ray
    limits: {per_hour: 4}
    pools:
      workers: {provider: cloud, resources: {CPU: 8}, price: 0.5, max: 2}
      gpu: {provider: cloud, resources: {CPU: 4, GPU: 1}, price: 3, max: 8}
timeline:
  - {at: 0s, event: tasks, count: 2, shape: {CPU: 8}, lasts: 2h}
  - {at: 4min, event: remove_pool, pool: workers, rename: cpu}
  - {at: 5min, event: restart, records: nothing}
  - {at: 7min, event: tasks, count: 1, shape: {GPU: 1}, lasts: 2h}
  - {at: 10min, event: tasks, count: 2, shape: {CPU: 8}, lasts: 2h}
expect:
  machines: {workers: 2, gpu: 1, cpu: 0}
  launched: 3
  failed: 0
