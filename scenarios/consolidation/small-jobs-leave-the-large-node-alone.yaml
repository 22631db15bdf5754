# Small Jobs that start together with a large one should not take the node that was launched for it.
end: 20min
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      one-gpu: {provider: cloud, resources: {cpu: 8, memory: 32Gi, nvidia.com/gpu: 1}, max: 20, price: 1.2}
      eight-gpus: {provider: cloud, resources: {cpu: 192, memory: 768Gi, nvidia.com/gpu: 8}, max: 5, price: 16}
timeline:
  - {at: 0s, event: pods, app: a-small, replicas: 4, requests: {cpu: 6, memory: 8Gi, nvidia.com/gpu: 1}, job: true}
  - {at: 0s, event: pods, app: b-large, replicas: 1, requests: {cpu: 88, memory: 320Gi, nvidia.com/gpu: 8}, job: true}
expect:
  machines: {one-gpu: 4, eight-gpus: 1}
  launched: 5
