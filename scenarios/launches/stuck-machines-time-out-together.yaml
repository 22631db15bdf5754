# The pool is full, so three stuck machines stay until their timeout. The first timeout does not extend the other two.
end: 70min
providers: {cloud: {boots: 2min, stops: 30s}}
workloads:
  main:
    kind: ray
    pools:
      p4d: {provider: cloud, resources: {CPU: 96, GPU: 8}, max: 8, price: 21.96}
timeline:
  - {at: 0s, event: never_join, count: 3}
  - {at: 1s, event: placement_group, count: 8, shape: {GPU: 8}, lasts: 20min}
expect: {waiting: 0, wait: 64min}
