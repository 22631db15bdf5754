# Each node has room left, and together it would be enough, but a pod needs its room in one place.
providers:
  cloud: {appears: 0s, boots: 0s, stops: 0s}
speed: {poll: 5s, call: 0s}
workloads:
  demo:
    kind: kubernetes
    scale_down: {utilization_threshold: 60, unneeded: 0s, delay_after_add: 0s, delay_after_failure: 0s, consolidate: false}
    pools:
      node: {provider: cloud, min: 1, max: 5, resources: {cpu: 2, memory: 2Gi}, price: 0.10, template: {boot: 30s}}
