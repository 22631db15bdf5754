# A pool that has refused is asked for one machine at a time, so only one idle machine makes room for it.
end: 30min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    policy: {max_workers: 5, idle_timeout: 2h}
    pools:
      cpu: {provider: cloud, resources: {CPU: 8}, price: 0.4, max: 5}
      gpu: {provider: cloud, resources: {CPU: 2, GPU: 1}, price: 1, max: 5}
timeline:
  - {at: 0s, event: refuse, pool: gpu, lasts: 2h}
  - {at: 0s, event: tasks, count: 4, shape: {GPU: 1}, lasts: 1h}
  - {at: 4min, event: tasks, count: 5, shape: {CPU: 8}, lasts: 2min}
expect:
  machines: {cpu: 4, gpu: 0}
  failed: 0
