# Ray's workers keep to the share too.
end: 20min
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
    kind: ray
    pools:
      general:
        provider: cloud
        max: 100
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m6a.2xlarge, m6i.2xlarge, m5.2xlarge]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [spot]}
timeline:
  - {at: 0s, event: tasks, count: 9, shape: {CPU: 8}, lasts: 2h}
expect: {launched: 9, machines: {general/m6a.2xlarge-spot: 3, general/m6i.2xlarge-spot: 3, general/m5.2xlarge-spot: 3}}
