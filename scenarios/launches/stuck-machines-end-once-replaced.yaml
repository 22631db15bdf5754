# Three of eight machines never join. They are terminated as soon as their replacements have joined.
end: 110min
providers: {cloud: {boots: 2min, stops: 30s}}
workloads:
  main:
    kind: ray
    pools:
      p4d: {provider: cloud, resources: {CPU: 96, GPU: 8}, max: 12, price: 21.96}
timeline:
  - {at: 0s, event: never_join, count: 3}
  - {at: 1s, event: placement_group, count: 8, shape: {GPU: 8}, lasts: 20min}
expect: {machines: {p4d: 0}, waiting: 0, failed: 0, cost: 105}
