# The first job uses up most of the budget. After a restart, the second one still gets no machine.
end: 40min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  main:
    kind: ray
    limits: {per_month: 30, reserve: 12min} # the setting
    policy: {idle_timeout: 1min, upscaling_speed: 1.0}
    pools:
      gpu:
        provider: cloud
        resources: {CPU: 4}
        max: 4
        price: 60
timeline:
  - {at: 0s, event: tasks, count: 2, shape: {CPU: 4}, lasts: 10min}
  - {at: 18min, event: restart}
  - {at: 20min, event: tasks, count: 2, shape: {CPU: 4}, lasts: 10min}
expect:
  launched: 2
  waiting: 2
  cost: 30
  reasons: [limit_reached]
