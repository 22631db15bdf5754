# A machine dies under its task, and one that the minimum wants dies idle.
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
      drain_grace: 20s
      timeouts: {request: 20s, allocate: 30s, drain_request: 20s, terminate: 20s}
    pools:
      a: {provider: cloud, resources: {CPU: 1}, max: 3, min: 1, template: {boot: 2s}}
timeline:
  - {at: 2s, event: tasks, count: 2, shape: {CPU: 1}, lasts: 8s}
  - {at: 12s, event: kill, pool: a}
  - {at: 26s, event: kill, pool: a}
