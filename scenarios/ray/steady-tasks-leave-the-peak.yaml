# After a peak, a steady load of 14 CPUs should keep two nodes of eight.
end: 1h
providers:
  cloud: {boots: 90s, stops: 60s}
workloads:
  main:
    kind: ray
    consolidate: true
    pools:
      cpu: {provider: cloud, resources: {CPU: 8}, max: 4, price: 0.4}
timeline:
  - {at: 0s, event: tasks, count: 4, shape: {CPU: 8}, lasts: 1min}
  - {at: 3min, every: 10s, until: 1h, event: tasks, shape: {CPU: 2}, lasts: 70s}
expect: {machines: {cpu: 2}, cost: 1.1, failed: 0, waiting: 0}
