# The maximum allows one replacement. Once it has joined, the stuck machines make room for the other two.
end: 1h
providers: {cloud: {boots: 2min, stops: 30s}}
workloads:
  main:
    kind: ray
    pools:
      p4d: {provider: cloud, resources: {CPU: 96, GPU: 8}, max: 9, price: 21.96}
timeline:
  - {at: 0s, event: never_join, count: 3}
  - {at: 1s, event: placement_group, count: 8, shape: {GPU: 8}, lasts: 20min}
expect: {waiting: 0, wait: 12min, cost: 110}
