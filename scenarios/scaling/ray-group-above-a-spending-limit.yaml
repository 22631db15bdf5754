# A placement group that the limit does not allow gets no machine at all.
end: 15min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  main:
    kind: ray
    limits: {per_hour: 2}
    pools:
      a: {provider: cloud, resources: {CPU: 2}, price: 1, max: 5}
      b: {provider: cloud, resources: {CPU: 2}, price: 1, max: 5}
timeline:
  - {at: 0s, event: placement_group, strategy: STRICT_SPREAD, count: 4, shape: {CPU: 1}, lasts: 1min}
expect:
  launched: 0
