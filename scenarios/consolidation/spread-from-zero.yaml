# The scheduler knows no zone without a node. With `minDomains`, three replicas get a node in each of three zones.
end: 30min
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      zone-a: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.2, labels: {topology.kubernetes.io/zone: a}}
      zone-b: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.2, labels: {topology.kubernetes.io/zone: b}}
      zone-c: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.2, labels: {topology.kubernetes.io/zone: c}}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 3, requests: {cpu: 0.5, memory: 1Gi}, spread: topology.kubernetes.io/zone, min_domains: 3}
expect:
  machines: {zone-a: 1, zone-b: 1, zone-c: 1}
