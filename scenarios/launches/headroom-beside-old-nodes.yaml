# New nodes that are useless as headroom are not launched over and over.
end: 70min
speed: {poll: 10s, call: 250ms}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, headroom: {count: 1, shape: {cpu: 3}}, max: 10, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: a, replicas: 1, requests: {cpu: 3}}
  - {at: 6min, event: odd_nodes, pool: general, count: 1000, taints: ["example.com/odd:NoSchedule"]}
  - {at: 7min, event: pods, app: b, replicas: 1, requests: {cpu: 3}}
expect: {launched: 7}
