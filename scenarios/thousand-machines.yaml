# A day with 1,000 machines and 100,000 tasks, to see how long the simulator takes. The goal is less than 30 seconds.
end: 1d
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  train:
    kind: ray
    policy: {idle_timeout: 5min, upscaling_speed: 10.0, max_concurrent_launches: 100}
    pools:
      worker: {provider: cloud, resources: {CPU: 8}, max: 1200, price: 0.4}
timeline:
  - {at: 0s, every: 8640ms, event: tasks, count: 10, shape: {CPU: 1}, lasts: 1h55min}
expect:
  failed: 0
  wait: 5min
