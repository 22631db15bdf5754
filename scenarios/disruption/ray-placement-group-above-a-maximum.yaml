# A lower maximum is no deadline. A placement group would hang on a drained node, so its nodes go only when it has ended.
end: 50min
speed: {poll: 30s}
providers:
  cloud: {boots: 60s}
workloads:
  ray:
    kind: ray
    policy: {replace_outdated: true}
    pools:
      cpu: {provider: cloud, resources: {CPU: 4}, max: 4}
timeline:
  - {at: 0s, event: placement_group, strategy: SPREAD, count: 2, shape: {CPU: 4}, lasts: 40min}
  - {at: 10min, event: bounds, pool: cpu, min: 0, max: 0}
expect:
  failed: 0
  launched: 2
  machines: {cpu: 0}
  reasons: [overdue_stateful, removed_max_per_pool]
