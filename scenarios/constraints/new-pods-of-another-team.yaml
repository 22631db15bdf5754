# Team A's replacement should launch at minute 45, as it does without team B's new pods.
end: 50min
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      large: {provider: cloud, resources: {cpu: 16, memory: 64Gi}, max: 5, price: 0.8, labels: {team: a}}
      small: {provider: cloud, resources: {cpu: 12, memory: 48Gi}, max: 5, price: 0.6, labels: {team: a}}
      other: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 1, price: 0.2, labels: {team: b}}
timeline:
  - {at: 0s, event: pods, app: web, replicas: 4, requests: {cpu: 3.9, memory: 4Gi}, node_selector: {team: a}}
  - {at: 0s, event: pods, app: b, replicas: 1, requests: {cpu: 0.1, memory: 100Mi}, node_selector: {team: b}}
  - {at: 30min, event: pods, app: web, replicas: 3}
  - {at: 31min, event: pods, app: b, replicas: 2}
  - {at: 41min, event: pods, app: b, replicas: 3}
expect:
  machines: {large: 0, small: 1}
