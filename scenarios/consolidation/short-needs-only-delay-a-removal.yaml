# A node that is needed for 30 seconds every 12 minutes should go, although it is never unneeded for 15 minutes on end.
end: 23min
speed: {poll: 10s}
providers:
  cloud: {boots: 30s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.2}
timeline:
  - {at: 0s, event: pods, app: burst, replicas: 2, requests: {cpu: 2400m}}
  - {at: 1min, event: pods, app: web, replicas: 2, requests: {cpu: 1500m}}
  - {at: 2min, event: pods, app: burst, replicas: 0, requests: {cpu: 2400m}}
  - {at: 12min, every: 12min, event: pods, app: burst, replicas: 1, requests: {cpu: 2400m}}
  - {at: 750s, every: 12min, event: pods, app: burst, replicas: 0, requests: {cpu: 2400m}}
expect: {waiting: 0, machines: {general: 1}}
