# The only node of a pool is tainted for maintenance, empties and goes. The next pod gets a node without delay.
end: 40min
providers:
  cloud: {boots: 1min}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 1, requests: {cpu: 3}}
  - {at: 5min, event: odd_nodes, pool: general, running: true, taints: ["example.com/maintenance:NoSchedule"]}
  - {at: 6min, event: pods, app: web, replicas: 0}
  - {at: 20min, event: pods, app: web, replicas: 1}
expect:
  waiting: 0
  wait: 2min
  launched: 2
