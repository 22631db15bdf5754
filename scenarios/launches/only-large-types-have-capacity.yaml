# A far more expensive node is better than none, once the cheap ones have been asked again.
end: 10min
speed: {poll: 10s, call: 250ms}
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
        - {key: karpenter.k8s.aws/instance-family, operator: In, values: [m6i]}
        - {key: topology.kubernetes.io/zone, operator: In, values: [a]}
timeline:
  - {at: 0s, event: refuse, pool: general, labels: {node.kubernetes.io/instance-type: m6i.xlarge}, lasts: 3h}
  - {at: 0s, event: refuse, pool: general, labels: {node.kubernetes.io/instance-type: m6i.2xlarge}, lasts: 3h}
  - {at: 0s, event: refuse, pool: general, labels: {node.kubernetes.io/instance-type: m6i.4xlarge}, lasts: 3h}
  - {at: 0s, event: refuse, pool: general, labels: {node.kubernetes.io/instance-type: m6i.8xlarge}, lasts: 3h}
  - {at: 0s, event: pods, app: a, replicas: 1, requests: {cpu: 3}}
expect: {waiting: 0, wait: 3min, machines: {general/m6i.12xlarge-on-demand-a: 1}}
