# If launches are denied in two zones, a probe finds the third.
end: 30min
speed: {poll: 20s, call: 250ms}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 50
        requirements:
        - {key: karpenter.k8s.aws/instance-family, operator: In, values: [c6g, c7g, m6g, c6a, c6i, m6i]}
        - {key: topology.kubernetes.io/zone, operator: In, values: [a, b, c]}
timeline:
  - {at: 0s, event: refuse, pool: general, labels: {topology.kubernetes.io/zone: a}, error: denied, lasts: 3h}
  - {at: 0s, event: refuse, pool: general, labels: {topology.kubernetes.io/zone: b}, error: denied, lasts: 3h}
  - {at: 10s, event: pods, app: batch, replicas: 1, job: true, requests: {cpu: 3, memory: 4Gi}}
expect: {waiting: 0, wait: 4min, attempts: 12}
