# Nodes that are launched one at a time are spread too.
end: 30min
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
        - {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}
timeline:
  - {at: 0min, event: pods, app: api, replicas: 7, requests: {cpu: 1, memory: 2Gi}}
  - {at: 3min, event: pods, app: api, replicas: 14, requests: {cpu: 1, memory: 2Gi}}
  - {at: 6min, event: pods, app: api, replicas: 21, requests: {cpu: 1, memory: 2Gi}}
  - {at: 9min, event: pods, app: api, replicas: 28, requests: {cpu: 1, memory: 2Gi}}
  - {at: 12min, event: pods, app: api, replicas: 35, requests: {cpu: 1, memory: 2Gi}}
  - {at: 15min, event: pods, app: api, replicas: 42, requests: {cpu: 1, memory: 2Gi}}
  - {at: 18min, event: pods, app: api, replicas: 49, requests: {cpu: 1, memory: 2Gi}}
  - {at: 21min, event: pods, app: api, replicas: 56, requests: {cpu: 1, memory: 2Gi}}
  - {at: 24min, event: pods, app: api, replicas: 63, requests: {cpu: 1, memory: 2Gi}}
expect: {waiting: 0, machines: {general/m6a.2xlarge-spot: 3, general/m6i.2xlarge-spot: 3, general/m5.2xlarge-spot: 3}}
