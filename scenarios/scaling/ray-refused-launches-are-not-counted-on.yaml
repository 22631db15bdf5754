# While spot is being refused, no on-demand machine joins its launches: the limit would not allow the whole group.
end: 8min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    limits: {per_hour: 10}
    pools:
      spot: {provider: cloud, resources: {CPU: 16}, price: 1, max: 6}
      on-demand: {provider: cloud, resources: {CPU: 16}, price: 4, max: 6}
timeline:
  - {at: 0s, event: refuse, pool: spot, lasts: 2h}
  - {at: 30s, event: placement_group, count: 5, shape: {CPU: 16}, lasts: 1h}
expect:
  launched: 0
