# One of the free nodes that a placement group needs takes no work. Others are launched after `not_taken_after`.
end: 12min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    policy: {not_taken_after: 2min}
    pools:
      cpu: {provider: cloud, resources: {CPU: 8}, max: 9}
timeline:
  - {at: 0s, event: tasks, count: 3, shape: {CPU: 8}, lasts: 30s}
  - {at: 150s, event: hang, pool: cpu}
  - {at: 3min, event: placement_group, strategy: STRICT_SPREAD, count: 3, shape: {CPU: 2}, lasts: 1h}
expect:
  waiting: 0
  wait: 4min
  reasons: [tasks_not_taken]
