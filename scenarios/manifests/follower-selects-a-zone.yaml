# A plain pod gets its node in the zone that its follower selects.
end: 40min
speed: {poll: 10s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      a: {provider: cloud, max: 9, resources: {cpu: 4, memory: 16Gi}, price: 0.2, labels: {topology.kubernetes.io/zone: a}}
      b: {provider: cloud, max: 9, resources: {cpu: 4, memory: 16Gi}, price: 0.21, labels: {topology.kubernetes.io/zone: b}}
      c: {provider: cloud, max: 9, resources: {cpu: 4, memory: 16Gi}, price: 0.22, labels: {topology.kubernetes.io/zone: c}}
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
              containers: [{name: main, image: none, resources: {requests: {cpu: 1, memory: 1Gi}}}]
              nodeSelector: {topology.kubernetes.io/zone: c}
              affinity:
                podAffinity:
                  requiredDuringSchedulingIgnoredDuringExecution:
                    - {topologyKey: topology.kubernetes.io/zone, labelSelector: {matchLabels: {app: db}}}
expect: {waiting: 0, launched: 1}
