# The first machine has 7 of its 8 GPUs, and the minimum keeps it. The pods that need 8 get nodes all the same.
end: 10min
providers:
  cloud: {boots: 1min}
workloads:
  prod:
    kind: kubernetes
    pools:
      gpu: {provider: cloud, resources: {cpu: 8, memory: 32Gi, nvidia.com/gpu: 8}, min: 1, max: 10}
timeline:
  - {at: 0s, event: odd_nodes, pool: gpu, resources: {nvidia.com/gpu: 7}}
  - {at: 3min, event: pods, app: train, replicas: 3, requests: {cpu: 4, nvidia.com/gpu: 8}}
expect:
  waiting: 0
  launched: 4
  reasons: [pool_tried]
