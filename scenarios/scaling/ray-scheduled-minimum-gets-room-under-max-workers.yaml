# Idle machines of another pool go before their timeout when a schedule raises a minimum.
end: 10min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    policy: {max_workers: 5, idle_timeout: 2h}
    pools:
      cpu: {provider: cloud, resources: {CPU: 8}, price: 0.4, max: 5}
      gpu: {provider: cloud, resources: {CPU: 2, GPU: 1}, price: 1, max: 5, schedule: {afternoon: {min: 2, from: "13:52", lasts: 2h}}}
timeline:
  - {at: 0s, event: tasks, count: 5, shape: {CPU: 8}, lasts: 30s}
expect:
  machines: {cpu: 3, gpu: 2}
