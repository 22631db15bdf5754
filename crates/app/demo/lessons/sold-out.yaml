# The cheap pool comes first. When the cloud has no more of its machines, the other one takes over at once.
providers:
  cloud: {appears: 0s, boots: 0s, stops: 0s}
speed: {poll: 5s, call: 0s}
workloads:
  demo:
    kind: kubernetes
    expander: cost
    launch_backoff: 2min
    scale_down: {utilization_threshold: 40, unneeded: 0s, delay_after_add: 0s, delay_after_failure: 0s, consolidate: false}
    pools:
      spot: {provider: cloud, max: 4, resources: {cpu: 2, memory: 2Gi}, price: 0.03, template: {boot: 30s}}
      on-demand: {provider: cloud, max: 4, resources: {cpu: 2, memory: 2Gi}, price: 0.10, template: {boot: 30s}}
