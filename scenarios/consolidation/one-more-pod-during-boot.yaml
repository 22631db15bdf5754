# One more small pod while nodes boot should add at most one node, and planning again should add none.
end: 50s
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      c6i-large: {provider: cloud, resources: {cpu: 1.8, memory: 3550Mi}, max: 2000, price: 0.085}
      c6i-xlarge: {provider: cloud, resources: {cpu: 3.8, memory: 7400Mi}, max: 2000, price: 0.17}
      c6i-2xlarge: {provider: cloud, resources: {cpu: 7.8, memory: 15100Mi}, max: 2000, price: 0.34}
      c6i-4xlarge: {provider: cloud, resources: {cpu: 15.8, memory: 30501Mi}, max: 2000, price: 0.68}
      c6i-8xlarge: {provider: cloud, resources: {cpu: 31.8, memory: 61303Mi}, max: 2000, price: 1.36}
      c6i-16xlarge: {provider: cloud, resources: {cpu: 63.8, memory: 122907Mi}, max: 2000, price: 2.72}
      c6i-32xlarge: {provider: cloud, resources: {cpu: 127.8, memory: 246115Mi}, max: 2000, price: 5.44}
      m6i-large: {provider: cloud, resources: {cpu: 1.8, memory: 7400Mi}, max: 2000, price: 0.096}
      m6i-xlarge: {provider: cloud, resources: {cpu: 3.8, memory: 15100Mi}, max: 2000, price: 0.192}
      m6i-2xlarge: {provider: cloud, resources: {cpu: 7.8, memory: 30501Mi}, max: 2000, price: 0.384}
      m6i-4xlarge: {provider: cloud, resources: {cpu: 15.8, memory: 61303Mi}, max: 2000, price: 0.768}
      m6i-8xlarge: {provider: cloud, resources: {cpu: 31.8, memory: 122907Mi}, max: 2000, price: 1.536}
      m6i-16xlarge: {provider: cloud, resources: {cpu: 63.8, memory: 246115Mi}, max: 2000, price: 3.072}
      m6i-32xlarge: {provider: cloud, resources: {cpu: 127.8, memory: 492530Mi}, max: 2000, price: 6.144}
      r6i-large: {provider: cloud, resources: {cpu: 1.8, memory: 15100Mi}, max: 2000, price: 0.126}
      r6i-xlarge: {provider: cloud, resources: {cpu: 3.8, memory: 30501Mi}, max: 2000, price: 0.252}
      r6i-2xlarge: {provider: cloud, resources: {cpu: 7.8, memory: 61303Mi}, max: 2000, price: 0.504}
      r6i-4xlarge: {provider: cloud, resources: {cpu: 15.8, memory: 122907Mi}, max: 2000, price: 1.008}
      r6i-8xlarge: {provider: cloud, resources: {cpu: 31.8, memory: 246115Mi}, max: 2000, price: 2.016}
      r6i-16xlarge: {provider: cloud, resources: {cpu: 63.8, memory: 492530Mi}, max: 2000, price: 4.032}
      r6i-32xlarge: {provider: cloud, resources: {cpu: 127.8, memory: 985361Mi}, max: 2000, price: 8.064}
timeline:
  - {at: 0s, event: pods, app: web-0, replicas: 2, requests: {cpu: 0.25, memory: 1024Mi}}
  - {at: 0s, event: pods, app: web-1, replicas: 2, requests: {cpu: 0.1, memory: 204Mi}}
  - {at: 0s, event: pods, app: web-10, replicas: 10, requests: {cpu: 0.3, memory: 614Mi}}
  - {at: 0s, event: pods, app: web-11, replicas: 5, requests: {cpu: 0.75, memory: 1536Mi}}
  - {at: 0s, event: pods, app: web-12, replicas: 2, requests: {cpu: 0.25, memory: 512Mi}}
  - {at: 0s, event: pods, app: web-13, replicas: 3, requests: {cpu: 1.5, memory: 4608Mi}}
  - {at: 0s, event: pods, app: web-14, replicas: 2, requests: {cpu: 0.3, memory: 1228Mi}}
  - {at: 0s, event: pods, app: web-15, replicas: 14, requests: {cpu: 0.15, memory: 307Mi}}
  - {at: 0s, event: pods, app: web-16, replicas: 4, requests: {cpu: 0.1, memory: 307Mi}}
  - {at: 0s, event: pods, app: web-17, replicas: 2, requests: {cpu: 1.5, memory: 1536Mi}}
  - {at: 0s, event: pods, app: web-18, replicas: 10, requests: {cpu: 0.15, memory: 614Mi}}
  - {at: 0s, event: pods, app: web-19, replicas: 3, requests: {cpu: 0.15, memory: 153Mi}}
  - {at: 0s, event: pods, app: web-2, replicas: 5, requests: {cpu: 1.5, memory: 9216Mi}}
  - {at: 0s, event: pods, app: web-20, replicas: 7, requests: {cpu: 1.5, memory: 1536Mi}}
  - {at: 0s, event: pods, app: web-21, replicas: 5, requests: {cpu: 0.3, memory: 1228Mi}}
  - {at: 0s, event: pods, app: web-22, replicas: 32, requests: {cpu: 0.75, memory: 3072Mi}}
  - {at: 0s, event: pods, app: web-23, replicas: 14, requests: {cpu: 0.25, memory: 512Mi}}
  - {at: 0s, event: pods, app: web-24, replicas: 12, requests: {cpu: 1.0, memory: 2048Mi}}
  - {at: 0s, event: pods, app: web-25, replicas: 3, requests: {cpu: 0.3, memory: 921Mi}}
  - {at: 0s, event: pods, app: web-26, replicas: 8, requests: {cpu: 0.3, memory: 307Mi}}
  - {at: 0s, event: pods, app: web-27, replicas: 6, requests: {cpu: 0.3, memory: 921Mi}}
  - {at: 0s, event: pods, app: web-28, replicas: 2, requests: {cpu: 0.25, memory: 1024Mi}}
  - {at: 0s, event: pods, app: web-29, replicas: 3, requests: {cpu: 1.5, memory: 4608Mi}}
  - {at: 0s, event: pods, app: web-3, replicas: 2, requests: {cpu: 0.15, memory: 460Mi}}
  - {at: 0s, event: pods, app: web-30, replicas: 9, requests: {cpu: 0.5, memory: 3072Mi}}
  - {at: 0s, event: pods, app: web-31, replicas: 4, requests: {cpu: 1.5, memory: 6144Mi}}
  - {at: 0s, event: pods, app: web-32, replicas: 2, requests: {cpu: 2.0, memory: 2048Mi}}
  - {at: 0s, event: pods, app: web-33, replicas: 27, requests: {cpu: 0.5, memory: 1024Mi}}
  - {at: 0s, event: pods, app: web-34, replicas: 5, requests: {cpu: 1.0, memory: 2048Mi}}
  - {at: 0s, event: pods, app: web-35, replicas: 6, requests: {cpu: 2.0, memory: 4096Mi}}
  - {at: 0s, event: pods, app: web-36, replicas: 2, requests: {cpu: 2.0, memory: 2048Mi}}
  - {at: 0s, event: pods, app: web-37, replicas: 2, requests: {cpu: 0.5, memory: 1536Mi}}
  - {at: 0s, event: pods, app: web-38, replicas: 2, requests: {cpu: 0.75, memory: 3072Mi}}
  - {at: 0s, event: pods, app: web-39, replicas: 14, requests: {cpu: 0.15, memory: 307Mi}}
  - {at: 0s, event: pods, app: web-4, replicas: 7, requests: {cpu: 1.0, memory: 2048Mi}}
  - {at: 0s, event: pods, app: web-5, replicas: 10, requests: {cpu: 0.5, memory: 512Mi}}
  - {at: 0s, event: pods, app: web-6, replicas: 6, requests: {cpu: 2.0, memory: 4096Mi}}
  - {at: 0s, event: pods, app: web-7, replicas: 21, requests: {cpu: 0.15, memory: 307Mi}}
  - {at: 0s, event: pods, app: web-8, replicas: 29, requests: {cpu: 0.75, memory: 2304Mi}}
  - {at: 0s, event: pods, app: web-9, replicas: 3, requests: {cpu: 0.25, memory: 512Mi}}
  - {at: 2s, event: pods, app: web-38, replicas: 3, requests: {cpu: 0.75, memory: 3072Mi}}
