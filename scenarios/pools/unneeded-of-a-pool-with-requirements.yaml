# The wait that a pool sets for itself applies to the offerings of its requirements.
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
        scale_down: {unneeded: 1h}
        requirements:
        - {key: karpenter.k8s.aws/instance-family, operator: In, values: [m6i]}
        - {key: topology.kubernetes.io/zone, operator: In, values: [a, b, c]}
timeline:
  - {at: 10s, event: pods, app: batch, replicas: 1, job: true, requests: {cpu: 3, memory: 4Gi}}
  - {at: 3min, event: pods, app: batch, replicas: 0}
expect: {machines: {general: 1}}
