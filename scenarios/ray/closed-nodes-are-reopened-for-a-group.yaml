# A group that needs all nodes should get the closed ones, also after a restart without the store.
end: 20min
providers:
  cloud: {boots: 90s, stops: 60s}
workloads:
  main:
    kind: ray
    consolidate: true
    pools:
      worker: {provider: cloud, resources: {CPU: 16}, max: 6, price: 0.768}
timeline:
  - {at: 0s, event: placement_group, count: 3, shape: {CPU: 16}, lasts: 10min}
  - {at: 12min, event: tasks, shape: {CPU: 1}, lasts: 1h}
  - {at: 13min, event: restart, records: nothing}
  - {at: 14min, event: placement_group, count: 3, shape: {CPU: 15}, lasts: 1h}
expect: {machines: {worker: 3}, waiting: 0, failed: 0}
