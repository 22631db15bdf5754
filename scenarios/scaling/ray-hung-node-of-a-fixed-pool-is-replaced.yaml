# The pool can neither grow nor shrink, so the node that takes no work makes room for its successor.
end: 15min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    policy: {idle_timeout: never}
    pools:
      cpu: {provider: cloud, resources: {CPU: 8}, min: 3, max: 3}
timeline:
  - {at: 2min, event: hang, pool: cpu}
  - {at: 150s, event: tasks, count: 3, shape: {CPU: 8}, lasts: 1h}
expect:
  launched: 4
  waiting: 0
  failed: 0
  wait: 8min
