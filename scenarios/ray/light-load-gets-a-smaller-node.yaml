# A steady load of 14 CPUs should move from a node of 96 to one of 16.
end: 1h
providers:
  cloud: {boots: 90s, stops: 60s}
workloads:
  main:
    kind: ray
    consolidate: true
    pools:
      small: {provider: cloud, resources: {CPU: 16}, max: 4, price: 0.8}
      large: {provider: cloud, resources: {CPU: 96}, max: 4, price: 4.6}
timeline:
  - {at: 0s, event: tasks, shape: {CPU: 96}, lasts: 1min}
  - {at: 3min, every: 10s, until: 1h, event: tasks, shape: {CPU: 2}, lasts: 70s}
expect: {machines: {small: 1, large: 0}, cost: 1.8, failed: 0, waiting: 0}
