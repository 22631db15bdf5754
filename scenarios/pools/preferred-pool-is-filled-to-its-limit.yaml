# The preferred pool gets all of its 64 cores, whichever size suits the pods.
end: 5min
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
    expander: priority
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
        priority: 10
        limits: {resources: {cpu: 64}}
        requirements:
        - {key: karpenter.k8s.aws/instance-family, operator: In, values: [m6i]}
timeline:
  - {at: 0s, event: pods, app: api, replicas: 116, requests: {cpu: 1, memory: 2Gi}}
expect: {waiting: 0, machines: {general: 8}}
