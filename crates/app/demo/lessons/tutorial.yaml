# One to four machines that take three steps of 10 s to boot. Any pending pod stops all removals.
providers:
  cloud: {appears: 0s, boots: 0s, stops: 0s}
speed: {poll: 5s, call: 0s}
workloads:
  demo:
    kind: kubernetes
    scale_down:
      utilization_threshold: 40
      unneeded: 0s
      delay_after_add: 0s
      delay_after_failure: 0s
      consolidate: false
      while_pending: strict
    pools:
      node: {provider: cloud, min: 1, max: 4, resources: {cpu: 2, memory: 2Gi}, price: 0.10, template: {boot: 30s}}
