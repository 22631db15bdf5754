# A spot node that is taken back should be replaced from another market, even a dearer one.
end: 9min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, prices: "m6i.xlarge 0.060 spot\nm5.xlarge 0.080 spot"}
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 100
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m6i.xlarge, m5.xlarge]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [spot]}
timeline:
  - {at: 0s, event: pods, app: api, replicas: 2, requests: {cpu: 3}}
  - {at: 5min, event: reclaim, pool: general}
expect: {waiting: 0, machines: {general/m6i.xlarge-spot: 1, general/m5.xlarge-spot: 1}}
