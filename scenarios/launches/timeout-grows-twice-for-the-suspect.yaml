# Nodes take 40 minutes to join, so the timeout must double twice.
end: 2h
speed: {poll: 30s}
providers:
  cloud: {boots: 40min, stops: 30s}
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
expect: {waiting: 0, wait: 75min}
