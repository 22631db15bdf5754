# The replicas must share a host, and could only move all at once. So those that run are not evicted for those that wait.
end: 12min
speed: {poll: 10s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 50
        offerings:
          m2: {resources: {cpu: 1.8, memory: 7Gi}, price: 0.096}
          m4: {resources: {cpu: 3.8, memory: 15Gi}, price: 0.192}
          m8: {resources: {cpu: 7.8, memory: 31Gi}, price: 0.384}
          m16: {resources: {cpu: 15.8, memory: 63Gi}, price: 0.768}
timeline:
  - at: 0s
    event: apply
    manifests:
      - apiVersion: apps/v1
        kind: Deployment
        metadata: {name: team}
        spec:
          replicas: 3
          selector: {matchLabels: {app: team}}
          template:
            metadata: {labels: {app: team}}
            spec:
              containers: [{name: main, image: none, resources: {requests: {cpu: 1, memory: 1Gi}}}]
              affinity:
                podAffinity:
                  requiredDuringSchedulingIgnoredDuringExecution:
                    - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: team}}}
  - {at: 5min, event: pods, app: team, replicas: 6}
expect: {waiting: 3, evictions: 0}
