# Two types take turns at being 3 % cheaper, which moves no pod.
end: 12h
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
timeline:
  - {at: 0s, every: 10h, event: prices, table: "m6a.2xlarge 0.350\nm6i.2xlarge 0.361"}
  - {at: 5h, every: 10h, event: prices, table: "m6a.2xlarge 0.361\nm6i.2xlarge 0.350"}
  - {at: 1min, event: pods, app: api, replicas: 21, requests: {cpu: 1, memory: 2Gi}}
expect: {waiting: 0, evictions: 0}
