# The only type of a pool is tried again at once after one node with a taint.
end: 30min
speed: {poll: 20s, call: 250ms}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    node_settle: 1min
    pools:
      general:
        provider: cloud
        max: 50
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m6i.xlarge]}
        - {key: topology.kubernetes.io/zone, operator: In, values: [a, b, c]}
timeline:
  - {at: 0s, event: odd_nodes, pool: general, taints: ["example.com/odd:NoSchedule"]}
  - {at: 10s, event: pods, app: batch, replicas: 1, job: true, requests: {cpu: 3, memory: 4Gi}}
expect: {waiting: 0, wait: 5min, launched: 2}
