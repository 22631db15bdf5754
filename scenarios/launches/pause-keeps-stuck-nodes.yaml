# While scaling is paused, stuck machines stay until their timeout, so that an operator can look at them.
end: 10min
speed: {poll: 10s}
providers: {cloud: {boots: 1min}}
workloads:
  prod:
    kind: kubernetes
    node_timeout: 1h
    pools:
      gpu: {provider: cloud, resources: {cpu: 48, memory: 192Gi, nvidia.com/gpu: 4}, max: 12, price: 6}
timeline:
  - {at: 0s, event: never_join, count: 3}
  - {at: 1s, event: pods, app: train, replicas: 8, requests: {nvidia.com/gpu: 4}}
  - {at: 270s, event: operator, action: pause, pool: gpu, lasts: 1h}
expect: {waiting: 0, machines: {gpu: 11}}
