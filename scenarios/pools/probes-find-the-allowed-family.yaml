# A policy allows only one family. Probes find it, and later work does not have to wait for them.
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
  - {at: 0s, event: refuse, pool: general, labels: {karpenter.k8s.aws/instance-family: c6g}, error: denied, lasts: 3h}
  - {at: 0s, event: refuse, pool: general, labels: {karpenter.k8s.aws/instance-family: c7g}, error: denied, lasts: 3h}
  - {at: 0s, event: refuse, pool: general, labels: {karpenter.k8s.aws/instance-family: m6g}, error: denied, lasts: 3h}
  - {at: 0s, event: refuse, pool: general, labels: {karpenter.k8s.aws/instance-family: c6a}, error: denied, lasts: 3h}
  - {at: 0s, event: refuse, pool: general, labels: {karpenter.k8s.aws/instance-family: c6i}, error: denied, lasts: 3h}
  - {at: 10s, event: pods, app: batch, replicas: 1, job: true, requests: {cpu: 3, memory: 4Gi}}
  - {at: 20min, event: pods, app: batch, replicas: 2}
expect: {waiting: 0, wait: 6min, attempts: 20, launched: 2}
