# Ray queues the tasks on one node, which stays full even if it is closed. So the two others should be removed.
end: 25min
providers:
  cloud: {boots: 90s, stops: 60s}
workloads:
  main:
    kind: ray
    pools:
      worker: {provider: cloud, resources: {CPU: 16}, max: 3, price: 0.768}
timeline:
  - {at: 0s, event: tasks, count: 300, shape: {CPU: 8}, lasts: 2min}
  - {at: 5min, event: bounds, pool: worker, min: 0, max: 1}
expect: {machines: {worker: 1}, failed: 0}
