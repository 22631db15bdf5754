# A pod that the scheduler left over after a drain got a node of the best size for a mix, in a cluster that needed only one.
seed: 1155
end: 3h
speed: {poll: 30s}
providers: {cloud: {boots: 60s}}
workloads:
  prod:
    kind: kubernetes
    pools:
      p0-0: {provider: cloud, max: 60, resources: {cpu: 16, memory: 32Gi}, price: 0.60352, labels: {zone: z0}}
      p1-0: {provider: cloud, max: 60, resources: {cpu: 4, memory: 32Gi}, price: 0.22184, labels: {zone: z0}}
timeline:
  - {at: 17min, event: pods, app: app0, requests: {cpu: 1000m, memory: 2000Mi}, anti_affinity: kubernetes.io/hostname, replicas: 3}
  - {at: 1min, event: pods, app: app0, requests: {cpu: 1000m, memory: 2000Mi}, anti_affinity: kubernetes.io/hostname, replicas: 5}
  - {at: 8min, event: pods, app: app1, requests: {cpu: 500m, memory: 1000Mi}, replicas: 2}
  - {at: 19min, event: pods, app: app1, requests: {cpu: 500m, memory: 1000Mi}, replicas: 6}
  - {at: 18min, event: pods, app: app2, requests: {cpu: 500m, memory: 1000Mi}, spread: zone, replicas: 3}
  - {at: 5min, event: pods, app: app2, requests: {cpu: 500m, memory: 1000Mi}, spread: zone, replicas: 6}
  - {at: 2min, event: pods, app: app3, requests: {cpu: 1000m, memory: 2000Mi}, replicas: 5}
  - {at: 13min, event: pods, app: app3, requests: {cpu: 1000m, memory: 2000Mi}, replicas: 5}
  - {at: 16min, event: pods, app: app4, requests: {cpu: 2000m, memory: 8000Mi}, anti_affinity: kubernetes.io/hostname, replicas: 5}
expect:
  machines: {p0-0: 0}
