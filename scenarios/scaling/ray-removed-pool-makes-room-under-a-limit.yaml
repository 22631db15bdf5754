# Of the idle machines of a removed pool, as many go before their timeout as a waiting task needs.
end: 15min
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  ray:
    kind: ray
    limits: {per_hour: 2}
    policy: {idle_timeout: 1h}
    pools:
      workers: {provider: cloud, resources: {CPU: 8}, price: 0.5, max: 8}
      gpu: {provider: cloud, resources: {CPU: 4, GPU: 1}, price: 1, max: 8}
timeline:
  - {at: 0s, event: tasks, count: 4, shape: {CPU: 8}, lasts: 2min}
  - {at: 7min, event: remove_pool, pool: workers}
  - {at: 8min, event: tasks, count: 1, shape: {GPU: 1}, lasts: 2h}
expect:
  machines: {workers: 2, gpu: 1}
  waiting: 0
  failed: 0
