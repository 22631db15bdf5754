# Two machines always, a third for a while; the bound holds back the fourth.
end: 32s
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
      a: {provider: cloud, resources: {CPU: 1}, max: 3, min: 2, template: {boot: 2s}}
timeline:
  - {at: 8s, event: tasks, count: 4, shape: {CPU: 1}, lasts: 4s}
