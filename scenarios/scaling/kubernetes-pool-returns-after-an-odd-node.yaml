# While the cheap pool seems to be tainted, pods go to the dear one. They come back once the odd node has been gone for a while.
end: 2h
providers:
  cloud: {boots: 1min}
workloads:
  prod:
    kind: kubernetes
    pools:
      cheap: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.1}
      dear: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.5}
timeline:
  - {at: 0s, event: odd_nodes, pool: cheap, taints: ["example.com/maintenance:NoSchedule"]}
  - {at: 1s, event: pods, app: web, replicas: 1, requests: {cpu: 3}}
expect:
  machines: {cheap: 1, dear: 0}
  launched: 3
