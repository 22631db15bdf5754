# CPU tasks that ran beside a finished GPU task do not get another GPU node after a spot notice.
end: 1h
providers: {cloud: {boots: 60s}}
workloads:
  ray:
    kind: ray
    pools:
      cpu: {provider: cloud, resources: {CPU: 16}, max: 20, price: 0.7}
      gpu: {provider: cloud, resources: {CPU: 96, GPU: 8}, max: 20, price: 16}
timeline:
  - {at: 10s, event: tasks, count: 8, shape: {GPU: 1}, lasts: 3min}
  - {at: 2min, event: tasks, count: 12, shape: {CPU: 4}, lasts: 2h}
  - {at: 6min, event: reclaim, pool: gpu}
expect: {waiting: 0, cost: 5}
