# Nine small nodes would fill the pool, and leave the later pods pending.
end: 15min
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
        max: 9
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m6a.2xlarge, m6i.2xlarge, m5.2xlarge, m6a.24xlarge]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [spot]}
timeline:
  - {at: 0s, event: pods, app: api, replicas: 63, requests: {cpu: 1, memory: 2Gi}}
  - {at: 8min, event: pods, app: api, replicas: 200}
expect: {waiting: 0}
