# A leader gets a larger node than it needs, because other pods move there too.
end: 20min
speed: {poll: 60s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      c4: {provider: cloud, resources: {cpu: 3.8, memory: 7380Mi}, max: 100, price: 0.17}
      m4: {provider: cloud, resources: {cpu: 3.8, memory: 15060Mi}, max: 100, price: 0.192}
      m8: {provider: cloud, resources: {cpu: 7.8, memory: 30420Mi}, max: 100, price: 0.384}
      m16: {provider: cloud, resources: {cpu: 15.8, memory: 61140Mi}, max: 100, price: 0.768}
      m32: {provider: cloud, resources: {cpu: 31.8, memory: 122580Mi}, max: 100, price: 1.536}
timeline:
  - {at: 0min, event: pods, app: db, replicas: 1, requests: {cpu: 500m, memory: 500Mi}}
  - {at: 2min, event: pods, app: web, replicas: 3, requests: {cpu: 3000m, memory: 3000Mi}}
  - at: 6min
    event: apply
    manifests:
      - apiVersion: apps/v1
        kind: Deployment
        metadata: {name: backup}
        spec:
          replicas: 1
          selector: {matchLabels: {app: backup}}
          template:
            metadata: {labels: {app: backup}}
            spec:
              containers: [{name: main, image: none, resources: {requests: {cpu: 6000m, memory: 256Mi}}}]
              affinity:
                podAffinity:
                  requiredDuringSchedulingIgnoredDuringExecution:
                    - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: db}}}
expect: {waiting: 0}
