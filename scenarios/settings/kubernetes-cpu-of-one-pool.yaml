# The offerings of `general` share 36 CPUs, counted as whole machines: two large ones and a small one. `spare` is not limited.
end: 20min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  main:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 20
        labels: {tier: general}
        limits: {resources: {cpu: 36}} # the setting
        offerings:
          large: {resources: {cpu: 15, memory: 60Gi}, capacity: {cpu: 16}, price: 3}
          small: {resources: {cpu: 3, memory: 15Gi}, capacity: {cpu: 4}, price: 1}
      spare:
        provider: cloud
        max: 10
        labels: {tier: spare}
        resources: {cpu: 64, memory: 256Gi}
        price: 12
timeline:
  - {at: 0s, event: pods, app: web, replicas: 30, requests: {cpu: 3}, node_selector: {tier: general}}
  - {at: 0s, event: pods, app: batch, replicas: 1, requests: {cpu: 60}, node_selector: {tier: spare}}
expect:
  machines: {general/large: 2, general/small: 1, spare: 1}
  launched: 4
  reasons: [limit_reached]
