# The machines are idle, and the cluster does not let them go at first; a task comes while a drain is on its way.
end: 45s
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
      a: {provider: cloud, resources: {CPU: 1}, max: 2, template: {boot: 2s}}
timeline:
  - {at: 1s, event: tasks, count: 2, shape: {CPU: 1}, lasts: 2s}
  - {at: 2s, event: reject_drains, count: 1}
  - {at: 14s, event: tasks, count: 1, shape: {CPU: 1}, lasts: 2s}
