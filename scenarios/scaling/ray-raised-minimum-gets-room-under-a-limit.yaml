# A minimum that is raised in the configuration gets the room of as many idle machines as it needs.
end: 10min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    policy: {idle_timeout: 2h}
    limits: {per_hour: 2}
    pools:
      cpu: {provider: cloud, resources: {CPU: 8}, price: 0.4, max: 5}
      gpu: {provider: cloud, resources: {CPU: 2, GPU: 1}, price: 1, max: 5}
timeline:
  - {at: 0s, event: tasks, count: 5, shape: {CPU: 8}, lasts: 30s}
  - {at: 5min, event: bounds, pool: gpu, min: 1, max: 5}
expect:
  machines: {cpu: 2, gpu: 1}
