# After the second half has ended, one half is free on each GPU. A bundle with a whole GPU gets a new machine.
end: 12min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      gpu: {provider: cloud, resources: {CPU: 8, GPU: 2}, price: 2, max: 4}
timeline:
  - {at: 0s, event: tasks, count: 1, shape: {GPU: 0.5}, lasts: 1h}
  - {at: 90s, event: tasks, count: 1, shape: {GPU: 0.5}, lasts: 2min}
  - {at: 2min, event: tasks, count: 1, shape: {GPU: 0.5}, lasts: 1h}
  - {at: 5min, event: placement_group, count: 1, shape: {GPU: 1}, lasts: 1h}
expect:
  launched: 2
  waiting: 0
  wait: 2min
