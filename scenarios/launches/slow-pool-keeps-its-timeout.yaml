# Once a node has needed the longer timeout, other offerings of its pool get it at once.
end: 3h
speed: {poll: 30s}
providers:
  cloud: {boots: 18min, stops: 30s}
workloads:
  prod:
    kind: kubernetes
    buy_for_preferences: true
    scale_down: {local_storage: true, budgets: {general: {nodes: 10%}}}
    pools:
      general:
        provider: cloud
        max: 1000
        requirements:
          - {key: karpenter.k8s.aws/instance-family, operator: In, values: [c6a, m5, m6a, r6a]}
          - {key: topology.kubernetes.io/zone, operator: In, values: [us-east-1a, us-east-1b, us-east-1c]}
          - {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}
timeline:
  - {at: 0s, event: pods, app: legacy, replicas: 6, requests: {cpu: 2, memory: 6Gi}}
  - {at: 60min, event: pods, app: b, replicas: 3, requests: {cpu: 14, memory: 100Gi}}
  - {at: 120min, event: pods, app: c, replicas: 1, requests: {cpu: 30, memory: 20Gi}}
expect: {waiting: 0, wait: 36min, launched: 7}
