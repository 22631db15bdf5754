# Nothing shows which of the nodes keeps the group from starting, so all that it needs are replaced once.
end: 15min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      cpu: {provider: cloud, resources: {CPU: 8}, min: 3, max: 3}
timeline:
  - {at: 2min, event: hang, pool: cpu}
  - {at: 150s, event: placement_group, count: 3, shape: {CPU: 8}, lasts: 1h}
expect:
  launched: 6
  waiting: 0
  failed: 0
  wait: 8min
