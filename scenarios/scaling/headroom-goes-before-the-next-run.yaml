# A job every 40 minutes should not get spare nodes that are removed before its next run.
end: 470min
speed: {poll: 5s}
providers:
  cloud: {boots: 60s}
workloads:
  ray:
    kind: ray
    headroom: auto
    pools:
      cpu: {provider: cloud, resources: {CPU: 8}, max: 40, price: 0.4}
timeline:
  - {at: 0s, every: 40min, event: tasks, count: 32, shape: {CPU: 1}, lasts: 5min}
expect: {waiting: 0, failed: 0, wait: 90s, cost: 4.7}
