# The first five machines never join. The work does not wait for the grown timeout of each.
end: 2h
speed: {poll: 10s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, max: 50, requirements: [{key: karpenter.k8s.aws/instance-family, operator: In, values: [m6i, c6i, r6i]}, {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}, {key: topology.kubernetes.io/zone, operator: In, values: [us-east-1a, us-east-1b]}]}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 1, requests: {cpu: 1, memory: 1Gi}}
  - {at: 0s, event: never_join, count: 5}
expect: {waiting: 0, wait: 115min}
