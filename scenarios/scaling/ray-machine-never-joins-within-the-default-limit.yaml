# The first machine is given up after an hour, and the second takes the task.
end: 70min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      cpu: {provider: cloud, resources: {CPU: 8}, max: 4}
timeline:
  - {at: 0s, event: never_join}
  - {at: 1s, event: tasks, count: 1, shape: {CPU: 8}, lasts: 1h}
expect:
  launched: 2
  waiting: 0
