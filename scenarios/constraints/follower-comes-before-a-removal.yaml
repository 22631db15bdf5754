# The cache's node could take the pod of an unneeded node. A pending follower does not wait for that removal.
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
  - {at: 0s, event: pods, app: cache, replicas: 1, requests: {cpu: 1}}
  - {at: 0s, event: pods, app: batch, replicas: 1, requests: {cpu: 700m}}
  - {at: 3min, event: pods, app: small, replicas: 1, requests: {cpu: 500m}}
  - {at: 6min, event: pods, app: batch, replicas: 0}
  - at: 7min
    event: apply
    manifests:
      - apiVersion: apps/v1
        kind: Deployment
        metadata: {name: web}
        spec:
          replicas: 2
          selector: {matchLabels: {app: web}}
          template:
            metadata: {labels: {app: web}}
            spec:
              containers: [{name: main, image: none, resources: {requests: {cpu: 1, memory: 1Gi}}}]
              affinity:
                podAffinity:
                  requiredDuringSchedulingIgnoredDuringExecution:
                    - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: cache}}}
expect: {waiting: 0}
