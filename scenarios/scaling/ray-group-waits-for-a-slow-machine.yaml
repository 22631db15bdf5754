# The free nodes of a placement group are not blamed while its last machine boots for longer than `not_taken_after`.
end: 20min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    policy: {not_taken_after: 2min}
    pools:
      quick: {provider: cloud, resources: {CPU: 8}, price: 1, max: 2}
      slow: {provider: cloud, resources: {CPU: 8}, price: 2, max: 6, template: {boot: 10min}}
timeline:
  - {at: 0s, event: placement_group, count: 3, shape: {CPU: 8}, lasts: 1h}
expect:
  launched: 3
  waiting: 0
