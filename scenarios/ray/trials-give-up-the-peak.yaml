# Three trials at a time fit on one node, so two nodes of the peak should be removed.
end: 3h
providers:
  cloud: {boots: 90s, stops: 60s}
workloads:
  main:
    kind: ray
    consolidate: true
    pools:
      worker: {provider: cloud, resources: {CPU: 16}, max: 3, price: 0.768}
timeline:
  - {at: 0s, event: placement_group, count: 3, shape: {CPU: 16}, lasts: 10min}
  - {at: 12min, every: 100s, event: placement_group, count: 1, shape: {CPU: 4}, lasts: 290s}
expect: {machines: {worker: 1}, waiting: 0, failed: 0}
