# One large and one small node hold these pods only if the large pods come first. When six nodes are drained at once, the last
# replica of `app2` waits for the others and finds its room taken. Such a replacement could only be cancelled.
end: 3h
speed: {poll: 30s}
providers: {cloud: {boots: 60s}}
workloads:
  prod:
    kind: kubernetes
    pools:
      p0-0: {provider: cloud, max: 60, resources: {cpu: 8, memory: 16Gi}, price: 0.2952, labels: {zone: z0}}
      p0-1: {provider: cloud, max: 60, resources: {cpu: 8, memory: 16Gi}, price: 0.2952, labels: {zone: z1}}
      p1-0: {provider: cloud, max: 60, resources: {cpu: 2, memory: 4Gi}, price: 0.09102, labels: {zone: z0}}
      p1-1: {provider: cloud, max: 60, resources: {cpu: 2, memory: 4Gi}, price: 0.09102, labels: {zone: z1}}
      p2-0: {provider: cloud, max: 60, resources: {cpu: 16, memory: 128Gi}, price: 1.0384, labels: {zone: z0}}
      p2-1: {provider: cloud, max: 60, resources: {cpu: 16, memory: 128Gi}, price: 1.0384, labels: {zone: z1}}
timeline:
  - {at: 10min, event: pods, app: app0, requests: {cpu: 500m, memory: 500Mi}, anti_affinity: kubernetes.io/hostname, grace_period: 30s, replicas: 2}
  - {at: 0min, event: pods, app: app1, requests: {cpu: 3000m, memory: 3000Mi}, grace_period: 30s, replicas: 5}
  - {at: 15min, event: pods, app: app1, requests: {cpu: 3000m, memory: 3000Mi}, grace_period: 30s, replicas: 1}
  - {at: 3min, event: pods, app: app2, requests: {cpu: 3000m, memory: 12000Mi}, grace_period: 30s, replicas: 2}
  - {at: 17min, event: pods, app: app2, requests: {cpu: 3000m, memory: 12000Mi}, grace_period: 30s, replicas: 6}
expect:
  cost: 5.2
  waiting: 0
