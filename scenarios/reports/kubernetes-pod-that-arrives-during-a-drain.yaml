# A pod lands on an empty node just as it is drained. The node stays, and the pod is never killed.
# https://github.com/kubernetes/autoscaler/issues/3886
# https://github.com/kubernetes-sigs/karpenter/issues/651
end: 15min
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  web:
    kind: kubernetes
    scale_down: {unneeded: 1min, delay_after_add: 1min, consolidate: false}
    pools:
      node: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 5, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 2, requests: {cpu: 3}}
  - {at: 2min, event: reject_drains, count: 1}
  - {at: 3min, event: pods, app: web, replicas: 1}
expect:
  machines: {node: 1}
  available: {web: 1}
  failed: 0
