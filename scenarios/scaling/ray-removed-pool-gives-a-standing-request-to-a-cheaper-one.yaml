# A request for two CPUs does not keep the idle GPU machine of a removed pool.
end: 25min
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      workers: {provider: cloud, resources: {CPU: 8}, price: 0.5, max: 8}
      gpu: {provider: cloud, resources: {CPU: 32, GPU: 4}, price: 12, max: 8}
timeline:
  - {at: 0s, event: tasks, count: 1, shape: {GPU: 4}, lasts: 4min}
  - {at: 90s, event: request_resources, count: 2, shape: {CPU: 1}, lasts: 2h}
  - {at: 2min, event: remove_pool, pool: gpu}
expect:
  machines: {gpu: 0, workers: 1}
  failed: 0
