# Long tasks that run on closed nodes should finish, despite `drain_grace` and restarts.
end: 50min
providers:
  cloud: {boots: 90s, stops: 60s}
workloads:
  main:
    kind: ray
    consolidate: true
    policy: {drain_grace: 1min}
    pools:
      cpu: {provider: cloud, resources: {CPU: 8}, max: 4, price: 0.4}
timeline:
  - {at: 0s, event: tasks, count: 4, shape: {CPU: 8}, lasts: 1min}
  - {at: 3min, every: 1min, until: 6min, event: tasks, count: 4, shape: {CPU: 4}, lasts: 59s}
  - {at: 7min, event: tasks, count: 4, shape: {CPU: 4}, lasts: 40min}
  - {at: 10min, every: 10min, event: restart}
expect: {machines: {cpu: 2}, failed: 0, waiting: 0}
