# Two node types share 5 per hour, also while launches are slow and Ostler restarts.
end: 12min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  main:
    kind: ray
    limits: {per_hour: 5} # the setting
    pools:
      a:
        provider: cloud
        resources: {CPU: 4}
        max: 4
        price: 1
      b:
        provider: cloud
        resources: {CPU: 4}
        max: 4
        price: 1
timeline:
  - {at: 0s, event: calls, fault: slow, by: 20s, times: 3}
  - {at: 0s, event: tasks, count: 20, shape: {CPU: 4}, lasts: 1h}
  - {at: 15s, event: restart}
expect:
  launched: 5
  waiting: 15
  cost: 1
  reasons: [limit_reached]
