# After one node with a taint, the next is launched at once.
end: 30min
speed: {poll: 10s, call: 250ms}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: a, replicas: 1, requests: {cpu: 3}}
  - {at: 6min, event: odd_nodes, pool: general, taints: ["example.com/odd:NoSchedule"]}
  - {at: 7min, event: pods, app: b, replicas: 1, requests: {cpu: 3}}
expect: {waiting: 0, wait: 8min, launched: 3}
