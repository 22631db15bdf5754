# No offering holds the shape, so no node is launched for it.
end: 10min
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      nodes:
        provider: cloud
        max: 10
        headroom: {count: 1, shape: {cpu: 16}}
        offerings:
          small: {resources: {cpu: 4, memory: 16Gi}, price: 0.2}
          medium: {resources: {cpu: 8, memory: 32Gi}, price: 0.4}
expect:
  launched: 0
  reasons: [headroom_short]
