# The machines for headroom are spread, and not exchanged for the cheapest ones afterwards.
end: 1h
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
        headroom: {count: 6, shape: {CPU: 8}}
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m6a.2xlarge, m6i.2xlarge, m5.2xlarge]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [spot]}
expect: {launched: 6, machines: {general/m6a.2xlarge-spot: 2, general/m6i.2xlarge-spot: 2, general/m5.2xlarge-spot: 2}}
