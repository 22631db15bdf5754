# Prepaid nodes are launched first and removed last, although spot nodes have the lower price.
end: 3h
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
    pools:
      general:
        provider: cloud
        max: 100
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m6a.2xlarge, m6i.2xlarge, m5.2xlarge]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [spot]}
      committed:
        provider: cloud
        max: 100
        prepaid: true
        limits: {resources: {cpu: 64}}
        requirements:
        - {key: karpenter.k8s.aws/instance-family, operator: In, values: [m6i]}
timeline:
  - {at: 0s, event: pods, app: api, replicas: 10, requests: {cpu: 1, memory: 2Gi}}
  - {at: 5min, event: pods, app: api, replicas: 30, requests: {cpu: 1, memory: 2Gi}}
  - {at: 10min, event: pods, app: api, replicas: 120, requests: {cpu: 1, memory: 2Gi}}
  - {at: 1h, event: pods, app: api, replicas: 56, requests: {cpu: 1, memory: 2Gi}}
expect: {waiting: 0, machines: {general: 0}}
