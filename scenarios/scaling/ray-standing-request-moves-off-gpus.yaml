# A standing request for one CPU is held by a CPU machine, not by an idle GPU machine for ever.
end: 2h
speed: {poll: 10s}
providers:
  cloud: {boots: 60s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      cpu: {provider: cloud, resources: {CPU: 4}, max: 4, price: 0.2}
      gpu: {provider: cloud, resources: {CPU: 96, GPU: 8}, max: 2, price: 32}
timeline:
  - {at: 0s, event: tasks, count: 1, shape: {GPU: 8}, lasts: 5min}
  - {at: 3min, event: request_resources, count: 1, shape: {CPU: 1}, lasts: 1d}
expect:
  machines: {cpu: 1, gpu: 0}
  cost: 16
