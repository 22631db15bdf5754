# One idle machine makes room for the attempts. Once one of these succeeds, the others follow.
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
  - {at: 0s, event: refuse, pool: gpu, lasts: 12min}
  - {at: 0s, event: placement_group, count: 4, shape: {GPU: 1}, lasts: 1h}
  - {at: 4min, event: tasks, count: 5, shape: {CPU: 8}, lasts: 2min}
expect:
  machines: {cpu: 1, gpu: 4}
  waiting: 0
