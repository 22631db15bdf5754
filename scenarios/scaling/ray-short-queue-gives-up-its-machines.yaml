# Two nodes finish the queue long before the new machines are up. Those do not wait out the idle timeout.
end: 15min
providers:
  cloud: {boots: 2min}
workloads:
  ray:
    kind: ray
    policy: {upscaling_speed: 1000, max_concurrent_launches: 1000}
    pools:
      cpu: {provider: cloud, resources: {CPU: 16}, min: 2, max: 60, price: 0.8}
timeline:
  - {at: 5min, event: tasks, count: 1000, shape: {CPU: 1}, lasts: 1s}
expect: {waiting: 0, failed: 0, wait: 1min, cost: 3}
