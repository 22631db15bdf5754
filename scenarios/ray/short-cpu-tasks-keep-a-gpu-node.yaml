# Once the GPU work has ended, a trickle of short CPU tasks should move to a CPU node.
end: 2h
providers:
  cloud: {boots: 90s, stops: 60s}
workloads:
  main:
    kind: ray
    consolidate: true
    pools:
      cpu: {provider: cloud, resources: {CPU: 16}, max: 4, price: 0.77}
      gpu: {provider: cloud, resources: {CPU: 48, GPU: 4}, max: 4, price: 5.67}
timeline:
  - {at: 0s, event: tasks, count: 1, shape: {GPU: 1}, lasts: 5min}
  - {at: 5min, event: tasks, count: 2, shape: {CPU: 1}, lasts: 20s, every: 2min, until: 116min}
expect: {machines: {gpu: 0}, failed: 0, waiting: 0}
