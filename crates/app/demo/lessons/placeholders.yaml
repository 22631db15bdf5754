# Placeholder pods have a low priority: they keep room, and leave at once when real work needs it.
providers:
  cloud: {appears: 0s, boots: 0s, stops: 0s}
speed: {poll: 5s, call: 0s}
workloads:
  demo:
    kind: kubernetes
    scale_down: {utilization_threshold: 60, unneeded: 20s, delay_after_add: 0s, delay_after_failure: 0s, consolidate: false}
    pools:
      node: {provider: cloud, min: 1, max: 8, resources: {cpu: 2, memory: 2Gi}, price: 0.10, template: {boot: 30s}}
