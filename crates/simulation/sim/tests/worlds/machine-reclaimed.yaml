# A machine under a task is taken away, and one that the minimum wants: both were announced, and both are replaced first.
end: 70s
providers:
  cloud: {}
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
      a: {provider: cloud, resources: {CPU: 1}, min: 1, max: 4, template: {boot: 2s}}
timeline:
  - {at: 2s, event: tasks, count: 2, shape: {CPU: 1}, lasts: 8s}
  - {at: 5s, event: reclaim, pool: a, notice: 30s}
  - {at: 24s, event: reclaim, pool: a, notice: 25s}
