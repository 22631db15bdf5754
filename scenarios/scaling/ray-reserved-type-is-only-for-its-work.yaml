# A request just above the CPU type does not launch the reserved GPU type. A GPU task does.
end: 20min
providers:
  cloud: {boots: 60s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      cpu: {provider: cloud, resources: {CPU: 8, memory: 30000000000}, max: 10, price: 0.4}
      gpu: {provider: cloud, resources: {CPU: 96, GPU: 8, memory: 1000GiB}, max: 2, price: 32, reserved: true}
timeline:
  - {at: 0s, event: request_resources, count: 2, shape: {CPU: 8, memory: 30064771072}, lasts: 1h}
  - {at: 1min, event: tasks, count: 1, shape: {GPU: 1}, lasts: 1min}
expect:
  launched: 1
  waiting: 0
  machines: {gpu: 0}
