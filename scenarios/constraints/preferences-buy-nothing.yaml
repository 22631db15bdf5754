# By default, a soft spread gets one node.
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
        metadata: {name: web}
        spec:
          replicas: 6
          selector: {matchLabels: {app: web}}
          template:
            metadata: {labels: {app: web}}
            spec:
              containers: [{name: main, image: none, resources: {requests: {cpu: 0.5, memory: 1Gi}}}]
              topologySpreadConstraints:
                - {topologyKey: topology.kubernetes.io/zone, labelSelector: {matchLabels: {app: web}}, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}
expect: {waiting: 0, launched: 1}
