# As many idle CPU machines as necessary make room under `limits.per_hour` for a GPU task that waits.
end: 20min
providers:
  cloud: {boots: 60s, stops: 10s}
workloads:
  ray:
    kind: ray
    limits: {per_hour: 1.4}
    policy: {idle_timeout: 1h}
    pools:
      cpu: {provider: cloud, resources: {CPU: 4}, max: 4, price: 0.2}
      gpu: {provider: cloud, resources: {CPU: 4, GPU: 1}, max: 2, price: 1}
timeline:
  - {at: 0s, event: tasks, count: 4, shape: {CPU: 4}, lasts: 1min}
  - {at: 5min, event: tasks, count: 1, shape: {GPU: 1}, lasts: 5min}
expect:
  wait: 5min
  waiting: 0
  failed: 0
  machines: {cpu: 2, gpu: 1}
