# Fractions of 0.7 and 0.3 share a GPU, so two of each need one machine.
end: 4min
providers:
  cloud: {boots: 60s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      gpu: {provider: cloud, resources: {CPU: 8, GPU: 2}, max: 5}
timeline:
  - {at: 0s, event: tasks, count: 2, shape: {GPU: 0.7}, lasts: 1h}
  - {at: 0s, event: tasks, count: 2, shape: {GPU: 0.3}, lasts: 1h}
expect:
  machines: {gpu: 1}
  launched: 1
  waiting: 0
