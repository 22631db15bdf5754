# New nodes of one zone never get their network. After a few such nodes, pods that may run anywhere should get theirs elsewhere.
end: 110min
speed: {poll: 20s}
providers:
  cloud: {boots: 60s, stops: 30s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 200
        startup_taints: ["node.cilium.io/agent-not-ready:NoSchedule"]
        requirements:
        - {key: karpenter.k8s.aws/instance-family, operator: In, values: [c6i, m6i, r6i]}
        - {key: topology.kubernetes.io/zone, operator: In, values: [us-east-1a, us-east-1b, us-east-1c]}
timeline:
  - {at: 0s, event: daemon_set, requests: {cpu: 200m, memory: 300Mi}}
  - {at: 0s, event: odd_nodes, pool: general, labels: {topology.kubernetes.io/zone: us-east-1a}, count: 1000, taints: ["node.cilium.io/agent-not-ready:NoSchedule"]}
  - {at: 5s, event: pods, app: app-0, replicas: 6, requests: {cpu: 1, memory: 2Gi}}
  - {at: 20min, event: pods, app: app-1, replicas: 3, requests: {cpu: 500m, memory: 3Gi}}
  - {at: 40min, event: pods, app: app-2, replicas: 10, requests: {cpu: 2, memory: 1Gi}}
  - {at: 60min, event: pods, app: app-3, replicas: 2, requests: {cpu: 1, memory: 8Gi}}
  - {at: 80min, event: pods, app: app-4, replicas: 5, requests: {cpu: 500m, memory: 2Gi}}
  - {at: 100min, event: pods, app: app-5, replicas: 8, requests: {cpu: 2, memory: 3Gi}}
expect:
  waiting: 0
  reasons: [start_overdue, launches_fail]
