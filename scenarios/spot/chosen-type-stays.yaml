# The cloud may choose a type that costs up to half as much again, so such a node is not replaced.
end: 2h
speed: {poll: 30s}
providers:
  cloud:
    boots: 60s
    prices: |
      m6a.2xlarge 0.10 spot
      m6i.2xlarge 0.14 spot
      m5.2xlarge 0.18 spot
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 100
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m6a.2xlarge, m6i.2xlarge, m5.2xlarge]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [spot]}
machines: {general/m6i.2xlarge-spot: 1}
timeline:
  - {at: 0s, event: pods, app: api, replicas: 7, requests: {cpu: 1, memory: 2Gi}}
expect: {waiting: 0, evictions: 0}
