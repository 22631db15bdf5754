# Two nodes keep one small pod each. They are not merged, but the empty third node goes.
end: 20min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  main:
    kind: kubernetes
    scale_down: {unneeded: 1min, delay_after_add: 1min}
    pools:
      node:
        provider: cloud
        resources: {cpu: 4, memory: 16Gi}
        max: 3
        price: 1
        scale_down: {utilization_threshold: 0, consolidate: false} # the setting
timeline:
  - {at: 0s, event: pods, app: web, replicas: 3, requests: {cpu: 3}}
  - {at: 2min, event: pods, app: small, replicas: 2, requests: {cpu: 1}}
  - {at: 5min, event: pods, app: web, replicas: 0, requests: {cpu: 3}}
expect:
  machines: {node: 2}
