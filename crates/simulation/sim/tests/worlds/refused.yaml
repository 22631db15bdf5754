# The better pool is refused; the demand goes to the other one, and back to nothing.
end: 32s
providers:
  cloud: {}
  other: {appears: 1s, boots: 1s, stops: 1s}
workloads:
  train:
    kind: ray
    policy:
      idle_timeout: 3s
      launch_backoff: 5s
      launch_backoff_max: 20s
      drain_grace: 20s
      timeouts: {request: 20s, allocate: 30s, drain_request: 20s, terminate: 20s}
    pools:
      a: {provider: cloud, resources: {CPU: 1}, max: 3, priority: 1, template: {boot: 2s}}
      b: {provider: other, resources: {CPU: 1}, max: 3, template: {boot: 2s}}
timeline:
  - {at: 0s, event: refuse, pool: a, error: out_of_capacity, lasts: 60s}
  - {at: 1s, event: tasks, count: 2, shape: {CPU: 1}, lasts: 4s}
