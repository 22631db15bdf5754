# A launch leaves room for the followers, so their leader need not move.
end: 10min
speed: {poll: 60s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      c4: {provider: cloud, resources: {cpu: 3.8, memory: 7380Mi}, max: 100, price: 0.17}
      m2: {provider: cloud, resources: {cpu: 1.8, memory: 7380Mi}, max: 100, price: 0.096}
      m8: {provider: cloud, resources: {cpu: 7.8, memory: 30420Mi}, max: 100, price: 0.384}
      m16: {provider: cloud, resources: {cpu: 15.8, memory: 61140Mi}, max: 100, price: 0.768}
timeline:
  - {at: 0min, event: pods, app: db, replicas: 2, requests: {cpu: 1000m, memory: 4000Mi}}
  - {at: 0min, event: pods, app: web, replicas: 8, requests: {cpu: 250m, memory: 500Mi}}
  - {at: 0min, event: pods, app: api, replicas: 9, requests: {cpu: 500m, memory: 1000Mi}}
  - at: 0min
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
              containers: [{name: main, image: none, resources: {requests: {cpu: 1000m, memory: 256Mi}}}]
              affinity:
                podAffinity:
                  requiredDuringSchedulingIgnoredDuringExecution:
                    - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: db}}}
expect: {waiting: 0, evictions: 0}
