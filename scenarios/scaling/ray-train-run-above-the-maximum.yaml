# Ray Train mirrors its placement group in a standing request. The group can never fit, so neither gets machines.
end: 1h
providers:
  cloud: {boots: 60s}
workloads:
  ray:
    kind: ray
    pools:
      gpu: {provider: cloud, resources: {CPU: 32, GPU: 4}, max: 3, price: 10}
timeline:
  - {at: 0s, event: placement_group, count: 16, shape: {GPU: 1}, lasts: 4h}
  - {at: 5s, event: request_resources, count: 16, shape: {GPU: 1}, lasts: 4h}
expect: {machines: {gpu: 0}, cost: 0}
