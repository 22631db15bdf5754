# A lone replica needs 12 minutes to start, so every drain of its outdated node runs out of time. Each attempt buys a GPU
# machine, and the attempts become rarer.
end: 390min
providers:
  cloud: {boots: 2min}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
    pools:
      gpu: {provider: cloud, resources: {cpu: 8, memory: 32Gi, nvidia.com/gpu: 1}, max: 10, price: 1.2}
timeline:
  - {at: 0s, event: pods, app: model, replicas: 1, requests: {cpu: 4, memory: 16Gi, nvidia.com/gpu: 1}, startup: 12min, surge: true}
  - {at: 30min, event: outdate, pool: gpu}
expect:
  launched: 7
  available: {model: 1}
  reasons: [drains_keep_failing]
