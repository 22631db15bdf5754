# Three nodes have three free CPUs each, which are of no use to tasks of five.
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
  - {at: 3min, every: 20s, until: 1h, event: tasks, shape: {CPU: 5}, lasts: 57s}
expect: {machines: {cpu: 3}, cost: 1.3, failed: 0, waiting: 0}
