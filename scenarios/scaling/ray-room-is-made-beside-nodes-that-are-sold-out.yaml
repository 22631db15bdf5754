# The idle spot machines could not be had again, so the group keeps them and only its third machine is new.
end: 10min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    policy: {max_workers: 5, idle_timeout: 1h}
    pools:
      cpu: {provider: cloud, resources: {CPU: 8}, price: 0.4, max: 3}
      gpu: {provider: cloud, resources: {CPU: 2, GPU: 1}, price: 1, max: 3}
      dear: {provider: cloud, resources: {CPU: 2, GPU: 1}, price: 3, max: 1}
timeline:
  - {at: 0s, event: tasks, count: 2, shape: {GPU: 1}, lasts: 30s}
  - {at: 0s, event: tasks, count: 3, shape: {CPU: 8}, lasts: 30s}
  - {at: 3min, event: refuse, pool: gpu, lasts: 2h}
  - {at: 4min, event: placement_group, count: 3, shape: {GPU: 1}, lasts: 1h}
expect:
  machines: {gpu: 2, dear: 1}
  launched: 6
  waiting: 0
