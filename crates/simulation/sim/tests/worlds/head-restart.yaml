# The head is replaced twice: once its nodes come back, once they do not.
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
      timeouts: {request: 20s, allocate: 30s, drain_request: 20s, terminate: 20s, node_missing: 5s}
    pools:
      a: {provider: cloud, resources: {CPU: 1}, max: 3, min: 1, template: {boot: 2s}}
timeline:
  - {at: 1s, event: tasks, count: 2, shape: {CPU: 1}, lasts: 15s}
  - {at: 10s, event: replace_head, down: 2s, nodes: same, after: 3s}
  - {at: 28s, event: replace_head, down: 2s, nodes: never}
