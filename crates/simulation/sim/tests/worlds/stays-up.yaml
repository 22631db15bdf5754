# Work that does not end: the machines must be there at the end, no more and no less.
end: 25s
providers:
  cloud: {}
workloads:
  train:
    kind: ray
    policy:
      idle_timeout: 10s
      launch_backoff: 5s
      launch_backoff_max: 20s
      drain_grace: 20s
      timeouts: {request: 20s, allocate: 30s, drain_request: 20s, terminate: 20s}
    pools:
      a: {provider: cloud, resources: {CPU: 1}, max: 5, template: {boot: 2s}}
      b: {provider: cloud, resources: {GPU: 1}, max: 5, template: {boot: 2s}}
timeline:
  - {at: 1s, event: tasks, count: 3, shape: {CPU: 1}, lasts: 1h}
  - {at: 3s, event: placement_group, strategy: STRICT_SPREAD, count: 2, shape: {GPU: 1}, lasts: 1h}
