# A GPU machine has too few CPUs to take the place of a CPU machine, so the task waits.
end: 10min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    policy: {max_workers: 3}
    pools:
      cpu: {provider: cloud, resources: {CPU: 8}, price: 0.4, max: 3}
      gpu: {provider: cloud, resources: {CPU: 2, GPU: 1}, price: 1, max: 3}
timeline:
  - {at: 0s, event: request_resources, count: 24, shape: {CPU: 1}, lasts: 1d}
  - {at: 4min, event: tasks, count: 1, shape: {GPU: 1}, lasts: 1h}
expect:
  machines: {cpu: 3, gpu: 0}
  launched: 3
