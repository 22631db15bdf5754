# Each web pod needs the host of a cache, so the caches get nodes that hold both.
end: 40min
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
        metadata: {name: cache}
        spec:
          replicas: 3
          selector: {matchLabels: {app: cache}}
          template:
            metadata: {labels: {app: cache}}
            spec:
              containers: [{name: main, image: none, resources: {requests: {cpu: 1, memory: 1Gi}}}]
              affinity:
                podAntiAffinity:
                  requiredDuringSchedulingIgnoredDuringExecution:
                    - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: cache}}}
      - apiVersion: apps/v1
        kind: Deployment
        metadata: {name: web}
        spec:
          replicas: 3
          selector: {matchLabels: {app: web}}
          template:
            metadata: {labels: {app: web}}
            spec:
              containers: [{name: main, image: none, resources: {requests: {cpu: 1, memory: 1Gi}}}]
              affinity:
                podAntiAffinity:
                  requiredDuringSchedulingIgnoredDuringExecution:
                    - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}}}
                podAffinity:
                  requiredDuringSchedulingIgnoredDuringExecution:
                    - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: cache}}}
expect: {waiting: 0, launched: 3}
