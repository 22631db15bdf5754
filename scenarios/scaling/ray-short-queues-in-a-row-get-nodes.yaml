# Each queue is over before a machine is up. Since they keep coming, the machines of the second one stay.
end: 14min
providers:
  cloud: {boots: 2min}
workloads:
  ray:
    kind: ray
    policy: {upscaling_speed: 1000}
    pools:
      cpu: {provider: cloud, resources: {CPU: 16}, min: 2, max: 8, price: 0.8}
timeline:
  - {at: 5min, every: 3min, until: 11min, event: tasks, count: 500, shape: {CPU: 1}, lasts: 1s}
expect: {waiting: 0, failed: 0, machines: {cpu: 8}}
