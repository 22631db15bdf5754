# Team B's spare node should go at minute 46, as it does without team A's replacement.
end: 48min
providers:
  cloud: {boots: 60s}
  slow: {boots: 12min}
workloads:
  prod:
    kind: kubernetes
    pools:
      large: {provider: cloud, resources: {cpu: 16, memory: 64Gi}, max: 5, price: 0.8, labels: {team: a}}
      small: {provider: slow, resources: {cpu: 4, memory: 16Gi}, max: 5, price: 0.25, labels: {team: a}}
      other: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 5, price: 0.2, labels: {team: b}}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 4, requests: {cpu: 3.9, memory: 4Gi}, node_selector: {team: a}}
  - {at: 0s, event: pods, app: fill, replicas: 2, requests: {cpu: 2.5, memory: 1Gi}, node_selector: {team: b}}
  - {at: 5min, event: pods, app: x, replicas: 1, requests: {cpu: 1, memory: 1Gi}, node_selector: {team: b}, anti_affinity: kubernetes.io/hostname}
  - {at: 5min, event: pods, app: z, replicas: 1, requests: {cpu: 1, memory: 1Gi}, node_selector: {team: b}, anti_affinity: kubernetes.io/hostname}
  - {at: 30min, event: pods, app: web, replicas: 1}
  - {at: 31min, event: pods, app: fill, replicas: 0}
expect:
  machines: {small: 1, other: 1}
