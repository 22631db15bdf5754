# A large node holds one small pod. A small node takes its place, at an eighth of the price.
# https://github.com/kubernetes/autoscaler/issues/8187
# https://github.com/kubernetes/autoscaler/issues/389
end: 2h
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  web:
    kind: kubernetes
    scale_down: {unneeded: 1min, delay_after_add: 1min}
    pools:
      large: {provider: cloud, resources: {cpu: 16, memory: 64Gi}, max: 3, price: 0.8}
      small: {provider: cloud, resources: {cpu: 2, memory: 8Gi}, max: 3, price: 0.1}
timeline:
  - {at: 0s, event: pods, app: big, replicas: 1, requests: {cpu: 12}}
  - {at: 3min, event: pods, app: web, replicas: 1, requests: {cpu: 1}}
  - {at: 10min, event: pods, app: big, replicas: 0}
expect:
  machines: {large: 0, small: 1}
  reasons: [launch_replacement]
  launched: 2
