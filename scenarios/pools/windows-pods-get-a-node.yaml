# On EKS, every Windows pod requests an address.
end: 10min
speed: {poll: 10s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      windows:
        provider: cloud
        max: 100
        requirements:
        - {key: karpenter.k8s.aws/instance-family, operator: In, values: [m6i]}
        labels: {kubernetes.io/os: windows}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 2, requests: {cpu: 1, vpc.amazonaws.com/PrivateIPv4Address: 1}, node_selector: {kubernetes.io/os: windows}}
expect:
  waiting: 0
