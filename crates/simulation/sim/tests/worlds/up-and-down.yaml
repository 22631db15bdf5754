# Three tasks come, three machines with them, and all go again.
end: 28s
providers:
  cloud: {}
workloads:
  train:
    kind: ray
    policy:
      idle_timeout: 3s
      upscaling_speed: 3.0
      launch_backoff: 5s
      launch_backoff_max: 20s
      drain_grace: 20s
      timeouts: {request: 20s, allocate: 30s, drain_request: 20s, terminate: 20s}
    pools:
      a: {provider: cloud, resources: {CPU: 1}, max: 3, template: {boot: 2s}}
timeline:
  - {at: 1s, event: tasks, count: 3, shape: {CPU: 1}, lasts: 3s}
