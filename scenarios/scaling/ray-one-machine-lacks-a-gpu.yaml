# The first machine has 7 of its 8 GPUs. The task that needs 8 gets another one.
end: 10min
providers:
  cloud: {boots: 1min}
workloads:
  train:
    kind: ray
    pools:
      gpu: {provider: cloud, resources: {CPU: 8, GPU: 8}, max: 10}
timeline:
  - {at: 0s, event: odd_nodes, pool: gpu, resources: {nvidia.com/gpu: 7}}
  - {at: 1s, event: tasks, shape: {CPU: 4, GPU: 8}}
expect:
  waiting: 0
  launched: 2
  reasons: [pool_tried]
