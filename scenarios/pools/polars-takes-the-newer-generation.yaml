# Of two types whose prices differ by half a percent, the newer one is launched.
end: 10min
speed: {poll: 30s}
providers:
  cloud:
    boots: 60s
workloads:
  prod:
    kind: polars
    pools:
      general:
        provider: cloud
        max: 100
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m5a.4xlarge, m6a.4xlarge]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}
timeline:
  - {at: 0s, event: query, workers: 3, lasts: 2h}
expect: {machines: {general/m6a.4xlarge-on-demand: 3}}
