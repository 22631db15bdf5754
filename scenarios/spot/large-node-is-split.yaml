# One large node would be the cheapest, but it would be the whole pool.
end: 5min
speed: {poll: 30s}
providers:
  cloud:
    boots: 60s
    prices: |
      m6a.2xlarge 0.10 spot
      m6i.2xlarge 0.16 spot
      m5.2xlarge 0.18 spot
      m6a.24xlarge 0.80 spot
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 100
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m6a.2xlarge, m6i.2xlarge, m5.2xlarge, m6a.24xlarge]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [spot]}
timeline:
  - {at: 0s, event: pods, app: api, replicas: 63, requests: {cpu: 1, memory: 2Gi}}
expect: {waiting: 0, machines: {general/m6a.2xlarge-spot: 3, general/m6i.2xlarge-spot: 3, general/m5.2xlarge-spot: 3}}
