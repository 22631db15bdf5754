# Nodes take 18 minutes to join, and the timeout is 15. The second machine gets more time, although it is of another offering.
end: 1h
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
expect: {waiting: 0, wait: 36min, launched: 3}
