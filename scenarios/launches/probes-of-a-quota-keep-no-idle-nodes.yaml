# A quota is probed every ten minutes, and the idle timeout is longer than that.
end: 3h
speed: {poll: 10s}
providers:
  cloud: {boots: 2min}
workloads:
  ray:
    kind: ray
    policy: {idle_timeout: 15min}
    pools:
      trainers: {provider: cloud, resources: {CPU: 48, GPU: 4}, max: 8, price: 6}
timeline:
  - {at: 0s, event: tasks, count: 4, shape: {GPU: 4}, lasts: 2min}
  - {at: 3min, event: refuse, pool: trainers, error: quota, lasts: 12h}
  - {at: 5min, event: request_resources, count: 12, shape: {GPU: 2}, lasts: 12h}
  - {at: 5min, event: placement_group, count: 12, shape: {GPU: 2}, lasts: 1h}
expect: {machines: {trainers: 0}, cost: 16}
