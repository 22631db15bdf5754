# A pod gets its node soon after a long shortage.
end: 50min
speed: {poll: 10s, call: 250ms}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 10, price: 0.2}
timeline:
  - {at: 0s, event: refuse, pool: general, lasts: 40min}
  - {at: 0s, event: pods, app: a, replicas: 1, requests: {cpu: 3}}
expect: {waiting: 0, wait: 45min, attempts: 17}
