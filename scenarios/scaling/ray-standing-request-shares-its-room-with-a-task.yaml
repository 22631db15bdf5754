# GPU machines take the place of idle CPU machines, and hold the standing request just as well.
end: 10min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    policy: {max_workers: 3, idle_timeout: 1h}
    pools:
      cpu: {provider: cloud, resources: {CPU: 8}, price: 0.4, max: 3}
      gpu: {provider: cloud, resources: {CPU: 8, GPU: 1}, price: 1.5, max: 3}
timeline:
  - {at: 0s, event: request_resources, count: 24, shape: {CPU: 1}, lasts: 1d}
  - {at: 4min, event: tasks, count: 1, shape: {GPU: 1}, lasts: 1h}
expect:
  machines: {cpu: 2, gpu: 1}
  launched: 4
  waiting: 0
  wait: 2min
