# The replacement for the only node of a zone is refused. The renewal then gives up that zone, instead of waiting.
end: 40min
speed: {poll: 10s}
providers:
  cloud: {boots: 60s, stops: 30s}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
    pools:
      zone-a: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.2, labels: {topology.kubernetes.io/zone: a}}
      zone-b: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.2, labels: {topology.kubernetes.io/zone: b}}
      zone-c: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.2, labels: {topology.kubernetes.io/zone: c}}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 3, requests: {cpu: 1, memory: 1Gi}, spread: topology.kubernetes.io/zone}
  - {at: 20min, event: refuse, pool: zone-a, lasts: 1h}
  - {at: 30min, event: outdate, pool: zone-a}
expect: {waiting: 0, available: {web: 2}, machines: {zone-a: 0, zone-b: 1, zone-c: 1}}
