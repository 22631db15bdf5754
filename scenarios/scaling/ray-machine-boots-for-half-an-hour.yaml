# Waiting for a slow machine breaks no promise.
end: 35min
speed: {poll: 10s}
providers:
  cloud: {boots: 30min}
workloads:
  ray:
    kind: ray
    pools:
      cpu: {provider: cloud, resources: {CPU: 8}, max: 4}
timeline:
  - {at: 0s, event: tasks, count: 1, shape: {CPU: 8}, lasts: 1h}
expect:
  launched: 1
  waiting: 0
