# The two idle GPU machines stay for the group. Two of the three idle CPU machines make room for the others.
end: 10min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    policy: {max_workers: 5, idle_timeout: 1h}
    pools:
      cpu: {provider: cloud, resources: {CPU: 8}, price: 0.4, max: 5}
      gpu: {provider: cloud, resources: {CPU: 2, GPU: 1}, price: 1, max: 5}
timeline:
  - {at: 0s, event: tasks, count: 2, shape: {GPU: 1}, lasts: 30s}
  - {at: 0s, event: tasks, count: 3, shape: {CPU: 8}, lasts: 30s}
  - {at: 4min, event: placement_group, count: 4, shape: {GPU: 1}, lasts: 1h}
expect:
  machines: {cpu: 1, gpu: 4}
  launched: 7
  waiting: 0
