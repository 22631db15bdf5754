# Two GPUs with 0.4 free on each and one with 0.3 do not take a task that needs a whole GPU.
end: 4min
providers:
  cloud: {boots: 60s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      gpu: {provider: cloud, resources: {CPU: 8, GPU: 3}, max: 5}
timeline:
  - {at: 0s, event: tasks, count: 2, shape: {GPU: 0.6}, lasts: 1h}
  - {at: 0s, event: tasks, count: 1, shape: {GPU: 0.7}, lasts: 1h}
  - {at: 2min, event: tasks, count: 1, shape: {GPU: 1}, lasts: 1h}
expect:
  machines: {gpu: 2}
  waiting: 0
