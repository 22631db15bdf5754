# No launch could wake a parked group, so the only GPU node should stay open.
end: 21min
providers:
  cloud: {boots: 90s, stops: 60s}
workloads:
  main:
    kind: ray
    consolidate: true
    policy: {max_workers: 2}
    pools:
      cpu: {provider: cloud, resources: {CPU: 16, worker: 1}, max: 4, price: 0.77}
      gpu: {provider: cloud, resources: {CPU: 48, GPU: 4}, max: 1, price: 5.67}
timeline:
  - {at: 0s, event: tasks, shape: {CPU: 1, GPU: 1}, lasts: 3min}
  - {at: 2min, event: tasks, shape: {CPU: 2}, lasts: 2h}
  - {at: 3min, event: tasks, shape: {CPU: 1, worker: 1}, lasts: 2h}
  - {at: 20min, event: placement_group, count: 1, shape: {CPU: 8, GPU: 4}, lasts: 1h}
expect: {waiting: 0, failed: 0}
