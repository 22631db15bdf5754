# A GPU holds 14 bundles of 0.07, so 57 need five GPUs, although they add up to less than four.
end: 6min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      gpu: {provider: cloud, resources: {CPU: 8, GPU: 2}, price: 2, max: 4}
timeline:
  - {at: 0s, event: placement_group, count: 57, shape: {GPU: 0.07}, lasts: 1h}
expect:
  launched: 3
  waiting: 0
  wait: 2min
