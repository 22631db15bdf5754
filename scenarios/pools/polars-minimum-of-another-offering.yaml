# If the cheapest type is sold out, a Polars pool's `min` should come from another one.
end: 10min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s}
workloads:
  prod:
    kind: polars
    pools:
      general:
        provider: cloud
        max: 10
        min: 2
        requirements:
        - {key: karpenter.k8s.aws/instance-category, operator: In, values: [c, m, r]}
        - {key: karpenter.k8s.aws/instance-generation, operator: Gt, values: [4]}
timeline:
  - {at: 0s, event: refuse, pool: general/c7a.medium-on-demand, lasts: 2h}
expect: {machines: {general: 2}}
