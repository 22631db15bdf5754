# A spot market becomes a tenth cheaper than another, which moves no pod.
end: 4h
speed: {poll: 60s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 100
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m6a.2xlarge, m6i.2xlarge]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [spot]}
timeline:
  - {at: 0s, event: prices, table: "m6a.2xlarge 0.150 spot\nm6i.2xlarge 0.200 spot"}
  - {at: 10min, event: prices, table: "m6a.2xlarge 0.150 spot\nm6i.2xlarge 0.135 spot"}
  - {at: 1min, event: pods, app: api, replicas: 21, requests: {cpu: 1, memory: 2Gi}}
expect: {waiting: 0, evictions: 0}
