# A leader moves to the node that has room for its follower, although the scheduler prefers another.
end: 20min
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
  - {at: 0min, event: pods, app: db, replicas: 1, requests: {cpu: 1000m, memory: 1000Mi}}
  - {at: 2min, event: pods, app: web, replicas: 1, requests: {cpu: 4000m, memory: 4000Mi}}
  - {at: 4min, event: pods, app: api, replicas: 1, requests: {cpu: 5000m, memory: 50000Mi}}
  - at: 7min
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
              containers: [{name: main, image: none, resources: {requests: {cpu: 3000m, memory: 256Mi}}}]
              affinity:
                podAffinity:
                  requiredDuringSchedulingIgnoredDuringExecution:
                    - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: db}}}
expect: {waiting: 0, cost: 0.37}
