# The maximum falls while all machines are at work, then the pool itself goes.
end: 60s
providers:
  cloud: {}
workloads:
  train:
    kind: ray
    policy:
      idle_timeout: 3s
      launch_backoff: 5s
      launch_backoff_max: 20s
      drain_grace: 15s
      timeouts: {request: 20s, allocate: 30s, drain_request: 20s, terminate: 20s}
    pools:
      a: {provider: cloud, resources: {CPU: 1}, max: 3, template: {boot: 2s}}
      b: {provider: cloud, resources: {CPU: 1}, max: 2, min: 1, template: {boot: 2s}}
timeline:
  - {at: 1s, event: tasks, count: 3, shape: {CPU: 1}, lasts: 8s}
  - {at: 12s, event: bounds, pool: a, min: 0, max: 1}
  - {at: 30s, event: remove_pool, pool: b}
