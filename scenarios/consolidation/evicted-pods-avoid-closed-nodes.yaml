# The emptiest node of each zone is closed, so evicted pods would fill the one open node that the spread pods need. A drain
# that could only be cancelled should not begin.
end: 60min
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    # The case needs the layout that the controller leaves by itself.
    scale_down: {deletion_costs: false}
    pools:
      nodes:
        provider: cloud
        max: 100
        offerings:
          a: {resources: {cpu: 15800m, memory: 30420Mi}, price: 0.672, labels: {topology.kubernetes.io/zone: a}}
          b: {resources: {cpu: 15800m, memory: 30420Mi}, price: 0.672, labels: {topology.kubernetes.io/zone: b}}
          c: {resources: {cpu: 15800m, memory: 30420Mi}, price: 0.672, labels: {topology.kubernetes.io/zone: c}}
timeline:
  - {at: 0s, event: pods, app: mail, replicas: 1, requests: {cpu: 500m, memory: 1Gi}}
  - {at: 0s, event: pods, app: cache, replicas: 11, requests: {cpu: 250m, memory: 1000Mi}, startup: 2min, min_available: 10}
  - {at: 0s, event: pods, app: encoder, replicas: 10, requests: {cpu: 2, memory: 2000Mi}, startup: 2min}
  - {at: 0s, event: pods, app: web, replicas: 9, requests: {cpu: 2, memory: 4000Mi}, startup: 20s, spread: topology.kubernetes.io/zone, min_available: 8}
  - {at: 0s, event: pods, app: login, replicas: 4, requests: {cpu: 250m, memory: 1000Mi}, startup: 2min, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: search, replicas: 9, requests: {cpu: 500m, memory: 2000Mi}, startup: 20s, min_available: 8}
  - {at: 22min, event: pods, app: web, replicas: 4, min_available: 3}
  - {at: 25min, event: pods, app: web, replicas: 16, min_available: 15}
expect:
  machines: {nodes/a: 2, nodes/b: 2, nodes/c: 2}
  evictions: 0
  waiting: 0
