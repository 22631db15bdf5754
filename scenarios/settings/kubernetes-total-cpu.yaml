# Two large nodes take 32 of the 36 CPUs. A small one gets the rest.
end: 20min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  main:
    kind: kubernetes
    limits: {resources: {cpu: 36, memory: 1Ti}} # the setting
    pools:
      large:
        provider: cloud
        resources: {cpu: 16, memory: 64Gi}
        max: 10
        price: 3
      small:
        provider: cloud
        resources: {cpu: 4, memory: 16Gi}
        max: 10
        price: 1
timeline:
  - {at: 0s, event: pods, app: web, replicas: 30, requests: {cpu: 3}}
expect:
  machines: {large: 2, small: 1}
  launched: 3
  reasons: [limit_reached]
