# Four GPUs with 0.4 free on each do not take another 0.6, although 1.6 are free.
end: 4min
providers:
  cloud: {boots: 60s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      gpu: {provider: cloud, resources: {CPU: 8, GPU: 4}, max: 5}
timeline:
  - {at: 0s, event: tasks, count: 4, shape: {GPU: 0.6}, lasts: 1h}
  - {at: 2min, event: tasks, count: 1, shape: {GPU: 0.6}, lasts: 1h}
expect:
  machines: {gpu: 2}
  waiting: 0
