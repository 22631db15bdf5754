# Nodes above a lowered maximum should be closed, and stay until their tasks end despite `drain_grace`.
end: 40min
providers:
  cloud: {boots: 90s, stops: 60s}
workloads:
  main:
    kind: ray
    policy: {drain_grace: 1min}
    pools:
      worker: {provider: cloud, resources: {CPU: 16}, max: 3, price: 0.768}
timeline:
  - {at: 0s, event: tasks, count: 3, shape: {CPU: 16}, lasts: 30min}
  - {at: 5min, event: bounds, pool: worker, min: 0, max: 1}
expect: {reasons: [ray_node_closed, removed_max_per_pool], waiting: 0, failed: 0}
