# A pod and its follower move to a new node together.
end: 40min
speed: {poll: 10s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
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
        metadata: {name: db}
        spec:
          replicas: 1
          selector: {matchLabels: {app: db}}
          template:
            metadata: {labels: {app: db}}
            spec:
              containers: [{name: main, image: none, resources: {requests: {cpu: 1, memory: 1Gi}}}]
      - apiVersion: apps/v1
        kind: Deployment
        metadata: {name: api}
        spec:
          replicas: 1
          selector: {matchLabels: {app: api}}
          template:
            metadata: {labels: {app: api}}
            spec:
              containers: [{name: main, image: none, resources: {requests: {cpu: 2, memory: 1Gi}}}]
              affinity:
                podAffinity:
                  requiredDuringSchedulingIgnoredDuringExecution:
                    - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: db}}}
  - {at: 10min, event: outdate, pool: general/m4}
expect: {waiting: 0, launched: 2, machines: {general/m4: 1}, reasons: [launch_replacement]}
