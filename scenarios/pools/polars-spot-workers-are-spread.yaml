# Spot workers should be spread so that no type has more than a third.
end: 5min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, prices: "m6i.xlarge 0.060 spot\nm5.xlarge 0.062 spot\nm7i.xlarge 0.080 spot"}
workloads:
  prod:
    kind: polars
    pools:
      general:
        provider: cloud
        max: 100
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m6i.xlarge, m5.xlarge, m7i.xlarge]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [spot]}
timeline:
  - {at: 0s, event: query, workers: 6, lasts: 2h}
expect: {machines: {general/m6i.xlarge-spot: 2, general/m5.xlarge-spot: 2, general/m7i.xlarge-spot: 2}}
