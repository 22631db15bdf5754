# CPU work beyond the maximum of the CPU type does not launch a reserved GPU type.
end: 5min
providers:
  cloud: {boots: 60s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      cpu: {provider: cloud, resources: {CPU: 16}, max: 4, price: 0.7}
      gpu:
        provider: cloud
        resources: {CPU: 96, GPU: 8}
        max: 2
        price: 32
        reserved: true # the setting
timeline:
  - {at: 1s, event: request_resources, count: 65, shape: {CPU: 1}, lasts: 1h}
expect:
  machines: {cpu: 4, gpu: 0}
