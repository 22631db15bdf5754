# The capacity returns a few minutes after the group has given up its idle nodes. The next probe finds it.
end: 2h
providers:
  cloud: {boots: 60s}
workloads:
  train:
    kind: ray
    pools:
      gpu: {provider: cloud, resources: {CPU: 8, GPU: 1}, max: 8, price: 3}
timeline:
  - {at: 0s, event: tasks, count: 3, shape: {GPU: 1}, lasts: 2min}
  - {at: 2min, event: refuse, pool: gpu, lasts: 20min}
  - {at: 150s, event: placement_group, count: 4, shape: {GPU: 1}, lasts: 10min}
expect: {waiting: 0, wait: 30min}
