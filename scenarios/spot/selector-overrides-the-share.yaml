# Pods that can run in only one market get their nodes there.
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
    pools:
      general:
        provider: cloud
        max: 100
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m6a.2xlarge, m6i.2xlarge, m5.2xlarge]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}
timeline:
  - {at: 0s, event: pods, app: api, replicas: 63, requests: {cpu: 1, memory: 2Gi}, node_selector: {node.kubernetes.io/instance-type: m6a.2xlarge}}
expect: {waiting: 0, machines: {general: 9, general/m6a.2xlarge-spot: 9}}
