# Three of eight nodes never become ready. They do not stay for the hour of their timeout.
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
expect: {waiting: 0, machines: {gpu: 8}, launched: 11}
