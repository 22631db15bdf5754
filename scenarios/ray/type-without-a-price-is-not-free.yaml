# A large type without a price should not win over a small one that has one.
end: 1h
providers:
  cloud: {boots: 90s, stops: 60s}
workloads:
  main:
    kind: ray
    pools:
      large: {provider: cloud, resources: {CPU: 96}, max: 4}
      small: {provider: cloud, resources: {CPU: 8}, max: 4, price: 0.4}
timeline:
  - {at: 0s, event: tasks, shape: {CPU: 1}, lasts: 2h}
expect: {machines: {small: 1, large: 0}, failed: 0, waiting: 0}
