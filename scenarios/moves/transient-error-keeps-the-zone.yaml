# The first launch for the only node of a zone fails with a transient error. The renewal tries again, and keeps the zone.
end: 90min
speed: {poll: 5s}
providers:
  cloud: {boots: 60s, stops: 30s}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
    pools:
      za: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.2, labels: {topology.kubernetes.io/zone: a}}
      zb: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.2, labels: {topology.kubernetes.io/zone: b}}
      zc: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.2, labels: {topology.kubernetes.io/zone: c}}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 3, requests: {cpu: 1}, spread: topology.kubernetes.io/zone}
  - {at: 19min, event: refuse, pool: za, error: transient, lasts: 90s}
  - {at: 20min, event: outdate, pool: za}
expect: {machines: {za: 1}}
