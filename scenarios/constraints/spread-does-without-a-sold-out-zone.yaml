# A hard spread takes the zones that can be had, and waits for no other.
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
  - {at: 0s, event: refuse, pool: c, lasts: 1h}
  - {at: 0s, event: pods, app: web, replicas: 6, requests: {cpu: 0.5}, spread: topology.kubernetes.io/zone}
expect: {wait: 2min, machines: {a: 1, b: 1, c: 0}}
