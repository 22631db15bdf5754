# Neither type alone holds the group within the limit. Two of one and one of the other do.
end: 6min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    limits: {per_hour: 4.1}
    pools:
      plain: {provider: cloud, resources: {CPU: 8}, price: 0.5, max: 3}
      big: {provider: cloud, resources: {CPU: 24, GPU: 1}, price: 3, max: 2}
timeline:
  - {at: 0s, event: placement_group, count: 10, shape: {CPU: 4}, lasts: 1h}
expect:
  machines: {plain: 2, big: 1}
  waiting: 0
  wait: 2min
