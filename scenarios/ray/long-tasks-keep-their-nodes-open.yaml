# Nodes with long tasks should be reopened, so that the next peak can use their free CPUs.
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
  - {at: 3min, event: tasks, count: 4, shape: {CPU: 4}, lasts: 2h}
  - {at: 30min, event: tasks, count: 4, shape: {CPU: 4}, lasts: 2h}
expect: {machines: {cpu: 4}, failed: 0, waiting: 0}
