# Replicas that prefer a host each get as many as the maximum allows, and none waits.
end: 40min
speed: {poll: 10s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    buy_for_preferences: true
    pools:
      a: {provider: cloud, max: 3, resources: {cpu: 4, memory: 16Gi}, price: 0.2, labels: {topology.kubernetes.io/zone: a}}
timeline:
  - at: 0s
    event: apply
    manifests:
      - apiVersion: apps/v1
        kind: Deployment
        metadata: {name: web}
        spec:
          replicas: 4
          selector: {matchLabels: {app: web}}
          template:
            metadata: {labels: {app: web}}
            spec:
              containers: [{name: main, image: none, resources: {requests: {cpu: 0.5, memory: 1Gi}}}]
              affinity:
                podAntiAffinity:
                  preferredDuringSchedulingIgnoredDuringExecution:
                    - {weight: 1, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}}}}
expect: {wait: 2min, launched: 3, machines: {a: 3}}
