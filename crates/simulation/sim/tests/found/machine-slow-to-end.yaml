# A machine that takes 20 minutes to end keeps the only place of its pool. Tasks waited for it although the other pool could
# run them.
end: 5min
providers:
  cloud: {appears: 1s, boots: 10s, stops: 20min}
workloads:
  train:
    kind: ray
    policy: {idle_timeout: 10s}
    pools:
      first: {provider: cloud, resources: {CPU: 1}, max: 1, priority: 1}
      second: {provider: cloud, resources: {CPU: 1}, max: 1}
timeline:
  - {at: 10s, event: tasks, shape: {CPU: 1}, lasts: 20s}
  - {at: 2min, event: tasks, shape: {CPU: 1}, lasts: 20s}
expect: {launched: 2, wait: 1min}
