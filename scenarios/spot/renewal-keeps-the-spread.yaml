# Renewed nodes are spread like new ones.
end: 100min
speed: {poll: 30s}
providers:
  cloud:
    boots: 60s
    prices: |
      m6a.2xlarge 0.10 spot
      m6i.2xlarge 0.16 spot
      m5.2xlarge 0.18 spot
workloads:
  prod:
    kind: kubernetes
    scale_down: {budgets: {all: {nodes: 9}}}
    pools:
      general:
        provider: cloud
        max: 100
        max_age: 1h
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m6a.2xlarge, m6i.2xlarge, m5.2xlarge]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [spot]}
timeline:
  - {at: 0s, event: pods, app: api, replicas: 63, requests: {cpu: 1, memory: 2Gi}}
expect: {waiting: 0, machines: {general/m6a.2xlarge-spot: 3, general/m6i.2xlarge-spot: 3, general/m5.2xlarge-spot: 3}}
