# A custom resource that marks the small type should not send one task to a node for six times the price.
end: 1h
providers:
  cloud: {boots: 90s, stops: 60s}
workloads:
  main:
    kind: ray
    pools:
      small: {provider: cloud, resources: {CPU: 16, cpu_worker: 1}, max: 4, price: 0.8}
      large: {provider: cloud, resources: {CPU: 96}, max: 4, price: 4.6}
timeline:
  - {at: 0s, event: tasks, shape: {CPU: 1}, lasts: 2h}
expect: {machines: {small: 1, large: 0}, failed: 0, waiting: 0}
