# Small nodes are the cheapest for these pods, but three of them cannot hold all. Larger ones should be bought instead.
end: 10min
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      nodes:
        provider: cloud
        max: 3
        offerings:
          tiny: {resources: {cpu: 1800m, memory: 7380Mi}, price: 0.096}
          small: {resources: {cpu: 3800m, memory: 15060Mi}, price: 0.192}
          medium: {resources: {cpu: 7800m, memory: 30420Mi}, price: 0.384}
          memory: {resources: {cpu: 7800m, memory: 61140Mi}, price: 0.48}
          large: {resources: {cpu: 31800m, memory: 122580Mi}, price: 1.536}
timeline:
  - {at: 0s, event: pods, app: mail, replicas: 1, requests: {cpu: 500m, memory: 1Gi}}
  - {at: 0s, event: pods, app: cache, replicas: 4, requests: {cpu: 250m, memory: 1500Mi}}
  - {at: 0s, event: pods, app: search, replicas: 10, requests: {cpu: 1, memory: 6000Mi}}
  - {at: 0s, event: pods, app: web, replicas: 4, requests: {cpu: 500m, memory: 500Mi}}
expect:
  waiting: 0
