# After two nodes with a taint, one sound node opens the whole pool again.
end: 10min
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
        - {key: karpenter.k8s.aws/instance-family, operator: In, values: [c6i, m6i]}
        - {key: topology.kubernetes.io/zone, operator: In, values: [a, b, c]}
timeline:
  - {at: 0s, event: odd_nodes, pool: general, count: 2, taints: ["example.com/odd:NoSchedule"]}
  - {at: 10s, event: pods, app: batch, replicas: 1, job: true, requests: {cpu: 3, memory: 4Gi}}
  - {at: 8min, event: pods, app: large, replicas: 2, requests: {cpu: 40}}
expect: {waiting: 0, launched: 5}
