# Each GPU has 0.4 free, so a bundle of 0.5 needs another machine although the sum would do.
end: 10min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      gpu: {provider: cloud, resources: {CPU: 8, GPU: 2}, price: 2, max: 4}
timeline:
  - {at: 0s, event: placement_group, count: 1, shape: {GPU: 0.6}, lasts: 1h}
  - {at: 2min, event: placement_group, count: 1, shape: {GPU: 0.6}, lasts: 1h}
  - {at: 4min, event: placement_group, count: 1, shape: {GPU: 0.5}, lasts: 1h}
expect:
  launched: 2
  waiting: 0
  wait: 2min
