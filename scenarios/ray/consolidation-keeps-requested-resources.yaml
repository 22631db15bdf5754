# Consolidation should leave what `request_resources` asks for.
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
  - {at: 0s, event: request_resources, count: 24, shape: {CPU: 1}, lasts: 2h}
expect: {machines: {cpu: 3}, failed: 0, waiting: 0}
