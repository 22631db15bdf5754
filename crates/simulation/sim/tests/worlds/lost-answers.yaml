# The machines are made, and nobody hears of it.
end: 50s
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
  - {at: 0s, event: calls, call: launch, fault: lost, times: 2}
  - {at: 0s, event: calls, call: terminate, fault: lost, times: 1}
  - {at: 1s, event: tasks, count: 2, shape: {CPU: 1}, lasts: 4s}
