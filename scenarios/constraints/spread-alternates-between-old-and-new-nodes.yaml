# One zone has room on its nodes, and the others get new ones. Planning again must not launch a further node.
end: 4min
speed: {poll: 24s}
providers: {cloud: {boots: 60s, stops: 10s}}
workloads:
  main:
    kind: kubernetes
    pools:
      c6i-large-a: {provider: cloud, resources: {cpu: 1800m, memory: 3550Mi}, max: 2000, price: 0.085, labels: {topology.kubernetes.io/zone: a}}
      c6i-large-b: {provider: cloud, resources: {cpu: 1800m, memory: 3550Mi}, max: 2000, price: 0.085, labels: {topology.kubernetes.io/zone: b}}
      c6i-large-c: {provider: cloud, resources: {cpu: 1800m, memory: 3550Mi}, max: 2000, price: 0.085, labels: {topology.kubernetes.io/zone: c}}
      c6i-xlarge-a: {provider: cloud, resources: {cpu: 3800m, memory: 7400Mi}, max: 2000, price: 0.17, labels: {topology.kubernetes.io/zone: a}}
      c6i-xlarge-b: {provider: cloud, resources: {cpu: 3800m, memory: 7400Mi}, max: 2000, price: 0.17, labels: {topology.kubernetes.io/zone: b}}
      c6i-xlarge-c: {provider: cloud, resources: {cpu: 3800m, memory: 7400Mi}, max: 2000, price: 0.17, labels: {topology.kubernetes.io/zone: c}}
      c6i-2xlarge-a: {provider: cloud, resources: {cpu: 7800m, memory: 15100Mi}, max: 2000, price: 0.34, labels: {topology.kubernetes.io/zone: a}}
      c6i-2xlarge-b: {provider: cloud, resources: {cpu: 7800m, memory: 15100Mi}, max: 2000, price: 0.34, labels: {topology.kubernetes.io/zone: b}}
      c6i-2xlarge-c: {provider: cloud, resources: {cpu: 7800m, memory: 15100Mi}, max: 2000, price: 0.34, labels: {topology.kubernetes.io/zone: c}}
      c6i-4xlarge-a: {provider: cloud, resources: {cpu: 15800m, memory: 30501Mi}, max: 2000, price: 0.68, labels: {topology.kubernetes.io/zone: a}}
      c6i-4xlarge-b: {provider: cloud, resources: {cpu: 15800m, memory: 30501Mi}, max: 2000, price: 0.68, labels: {topology.kubernetes.io/zone: b}}
      c6i-4xlarge-c: {provider: cloud, resources: {cpu: 15800m, memory: 30501Mi}, max: 2000, price: 0.68, labels: {topology.kubernetes.io/zone: c}}
      c6i-8xlarge-a: {provider: cloud, resources: {cpu: 31800m, memory: 61303Mi}, max: 2000, price: 1.36, labels: {topology.kubernetes.io/zone: a}}
      c6i-8xlarge-b: {provider: cloud, resources: {cpu: 31800m, memory: 61303Mi}, max: 2000, price: 1.36, labels: {topology.kubernetes.io/zone: b}}
      c6i-8xlarge-c: {provider: cloud, resources: {cpu: 31800m, memory: 61303Mi}, max: 2000, price: 1.36, labels: {topology.kubernetes.io/zone: c}}
      c6i-16xlarge-a: {provider: cloud, resources: {cpu: 63800m, memory: 122907Mi}, max: 2000, price: 2.72, labels: {topology.kubernetes.io/zone: a}}
      c6i-16xlarge-b: {provider: cloud, resources: {cpu: 63800m, memory: 122907Mi}, max: 2000, price: 2.72, labels: {topology.kubernetes.io/zone: b}}
      c6i-16xlarge-c: {provider: cloud, resources: {cpu: 63800m, memory: 122907Mi}, max: 2000, price: 2.72, labels: {topology.kubernetes.io/zone: c}}
      c6i-32xlarge-a: {provider: cloud, resources: {cpu: 127800m, memory: 246115Mi}, max: 2000, price: 5.44, labels: {topology.kubernetes.io/zone: a}}
      c6i-32xlarge-b: {provider: cloud, resources: {cpu: 127800m, memory: 246115Mi}, max: 2000, price: 5.44, labels: {topology.kubernetes.io/zone: b}}
      c6i-32xlarge-c: {provider: cloud, resources: {cpu: 127800m, memory: 246115Mi}, max: 2000, price: 5.44, labels: {topology.kubernetes.io/zone: c}}
      m6i-large-a: {provider: cloud, resources: {cpu: 1800m, memory: 7400Mi}, max: 2000, price: 0.096, labels: {topology.kubernetes.io/zone: a}}
      m6i-large-b: {provider: cloud, resources: {cpu: 1800m, memory: 7400Mi}, max: 2000, price: 0.096, labels: {topology.kubernetes.io/zone: b}}
      m6i-large-c: {provider: cloud, resources: {cpu: 1800m, memory: 7400Mi}, max: 2000, price: 0.096, labels: {topology.kubernetes.io/zone: c}}
      m6i-xlarge-a: {provider: cloud, resources: {cpu: 3800m, memory: 15100Mi}, max: 2000, price: 0.192, labels: {topology.kubernetes.io/zone: a}}
      m6i-xlarge-b: {provider: cloud, resources: {cpu: 3800m, memory: 15100Mi}, max: 2000, price: 0.192, labels: {topology.kubernetes.io/zone: b}}
      m6i-xlarge-c: {provider: cloud, resources: {cpu: 3800m, memory: 15100Mi}, max: 2000, price: 0.192, labels: {topology.kubernetes.io/zone: c}}
      m6i-2xlarge-a: {provider: cloud, resources: {cpu: 7800m, memory: 30501Mi}, max: 2000, price: 0.384, labels: {topology.kubernetes.io/zone: a}}
      m6i-2xlarge-b: {provider: cloud, resources: {cpu: 7800m, memory: 30501Mi}, max: 2000, price: 0.384, labels: {topology.kubernetes.io/zone: b}}
      m6i-2xlarge-c: {provider: cloud, resources: {cpu: 7800m, memory: 30501Mi}, max: 2000, price: 0.384, labels: {topology.kubernetes.io/zone: c}}
      m6i-4xlarge-a: {provider: cloud, resources: {cpu: 15800m, memory: 61303Mi}, max: 2000, price: 0.768, labels: {topology.kubernetes.io/zone: a}}
      m6i-4xlarge-b: {provider: cloud, resources: {cpu: 15800m, memory: 61303Mi}, max: 2000, price: 0.768, labels: {topology.kubernetes.io/zone: b}}
      m6i-4xlarge-c: {provider: cloud, resources: {cpu: 15800m, memory: 61303Mi}, max: 2000, price: 0.768, labels: {topology.kubernetes.io/zone: c}}
      m6i-8xlarge-a: {provider: cloud, resources: {cpu: 31800m, memory: 122907Mi}, max: 2000, price: 1.536, labels: {topology.kubernetes.io/zone: a}}
      m6i-8xlarge-b: {provider: cloud, resources: {cpu: 31800m, memory: 122907Mi}, max: 2000, price: 1.536, labels: {topology.kubernetes.io/zone: b}}
      m6i-8xlarge-c: {provider: cloud, resources: {cpu: 31800m, memory: 122907Mi}, max: 2000, price: 1.536, labels: {topology.kubernetes.io/zone: c}}
      m6i-16xlarge-a: {provider: cloud, resources: {cpu: 63800m, memory: 246115Mi}, max: 2000, price: 3.072, labels: {topology.kubernetes.io/zone: a}}
      m6i-16xlarge-b: {provider: cloud, resources: {cpu: 63800m, memory: 246115Mi}, max: 2000, price: 3.072, labels: {topology.kubernetes.io/zone: b}}
      m6i-16xlarge-c: {provider: cloud, resources: {cpu: 63800m, memory: 246115Mi}, max: 2000, price: 3.072, labels: {topology.kubernetes.io/zone: c}}
      m6i-32xlarge-a: {provider: cloud, resources: {cpu: 127800m, memory: 492530Mi}, max: 2000, price: 6.144, labels: {topology.kubernetes.io/zone: a}}
      m6i-32xlarge-b: {provider: cloud, resources: {cpu: 127800m, memory: 492530Mi}, max: 2000, price: 6.144, labels: {topology.kubernetes.io/zone: b}}
      m6i-32xlarge-c: {provider: cloud, resources: {cpu: 127800m, memory: 492530Mi}, max: 2000, price: 6.144, labels: {topology.kubernetes.io/zone: c}}
      r6i-large-a: {provider: cloud, resources: {cpu: 1800m, memory: 15100Mi}, max: 2000, price: 0.126, labels: {topology.kubernetes.io/zone: a}}
      r6i-large-b: {provider: cloud, resources: {cpu: 1800m, memory: 15100Mi}, max: 2000, price: 0.126, labels: {topology.kubernetes.io/zone: b}}
      r6i-large-c: {provider: cloud, resources: {cpu: 1800m, memory: 15100Mi}, max: 2000, price: 0.126, labels: {topology.kubernetes.io/zone: c}}
      r6i-xlarge-a: {provider: cloud, resources: {cpu: 3800m, memory: 30501Mi}, max: 2000, price: 0.252, labels: {topology.kubernetes.io/zone: a}}
      r6i-xlarge-b: {provider: cloud, resources: {cpu: 3800m, memory: 30501Mi}, max: 2000, price: 0.252, labels: {topology.kubernetes.io/zone: b}}
      r6i-xlarge-c: {provider: cloud, resources: {cpu: 3800m, memory: 30501Mi}, max: 2000, price: 0.252, labels: {topology.kubernetes.io/zone: c}}
      r6i-2xlarge-a: {provider: cloud, resources: {cpu: 7800m, memory: 61303Mi}, max: 2000, price: 0.504, labels: {topology.kubernetes.io/zone: a}}
      r6i-2xlarge-b: {provider: cloud, resources: {cpu: 7800m, memory: 61303Mi}, max: 2000, price: 0.504, labels: {topology.kubernetes.io/zone: b}}
      r6i-2xlarge-c: {provider: cloud, resources: {cpu: 7800m, memory: 61303Mi}, max: 2000, price: 0.504, labels: {topology.kubernetes.io/zone: c}}
      r6i-4xlarge-a: {provider: cloud, resources: {cpu: 15800m, memory: 122907Mi}, max: 2000, price: 1.008, labels: {topology.kubernetes.io/zone: a}}
      r6i-4xlarge-b: {provider: cloud, resources: {cpu: 15800m, memory: 122907Mi}, max: 2000, price: 1.008, labels: {topology.kubernetes.io/zone: b}}
      r6i-4xlarge-c: {provider: cloud, resources: {cpu: 15800m, memory: 122907Mi}, max: 2000, price: 1.008, labels: {topology.kubernetes.io/zone: c}}
      r6i-8xlarge-a: {provider: cloud, resources: {cpu: 31800m, memory: 246115Mi}, max: 2000, price: 2.016, labels: {topology.kubernetes.io/zone: a}}
      r6i-8xlarge-b: {provider: cloud, resources: {cpu: 31800m, memory: 246115Mi}, max: 2000, price: 2.016, labels: {topology.kubernetes.io/zone: b}}
      r6i-8xlarge-c: {provider: cloud, resources: {cpu: 31800m, memory: 246115Mi}, max: 2000, price: 2.016, labels: {topology.kubernetes.io/zone: c}}
      r6i-16xlarge-a: {provider: cloud, resources: {cpu: 63800m, memory: 492530Mi}, max: 2000, price: 4.032, labels: {topology.kubernetes.io/zone: a}}
      r6i-16xlarge-b: {provider: cloud, resources: {cpu: 63800m, memory: 492530Mi}, max: 2000, price: 4.032, labels: {topology.kubernetes.io/zone: b}}
      r6i-16xlarge-c: {provider: cloud, resources: {cpu: 63800m, memory: 492530Mi}, max: 2000, price: 4.032, labels: {topology.kubernetes.io/zone: c}}
      r6i-32xlarge-a: {provider: cloud, resources: {cpu: 127800m, memory: 985361Mi}, max: 2000, price: 8.064, labels: {topology.kubernetes.io/zone: a}}
      r6i-32xlarge-b: {provider: cloud, resources: {cpu: 127800m, memory: 985361Mi}, max: 2000, price: 8.064, labels: {topology.kubernetes.io/zone: b}}
      r6i-32xlarge-c: {provider: cloud, resources: {cpu: 127800m, memory: 985361Mi}, max: 2000, price: 8.064, labels: {topology.kubernetes.io/zone: c}}
timeline:
  - {at: 0s, event: daemon_set, requests: {cpu: 300m, memory: 600Mi}}
  - {at: 0s, event: pods, app: web-0, replicas: 10, requests: {cpu: 300m, memory: 1228Mi}, job: false, startup: 20s, min_available: 7}
  - {at: 0s, event: pods, app: web-1, replicas: 5, requests: {cpu: 250m, memory: 1536Mi}, job: false, startup: 20s, min_available: 3, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-10, replicas: 2, requests: {cpu: 300m, memory: 1228Mi}, job: false, startup: 20s, min_available: 1, spread: topology.kubernetes.io/zone, anti_affinity: kubernetes.io/hostname}
  - {at: 0s, event: pods, app: web-11, replicas: 13, requests: {cpu: 150m, memory: 153Mi}, job: false, startup: 20s, min_available: 9, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-12, replicas: 17, requests: {cpu: 1000m, memory: 2048Mi}, job: false, startup: 20s, min_available: 12}
  - {at: 0s, event: pods, app: web-13, replicas: 3, requests: {cpu: 300m, memory: 614Mi}, job: false, startup: 20s, min_available: 2, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-14, replicas: 13, requests: {cpu: 1500m, memory: 3072Mi}, job: false, startup: 20s, min_available: 9}
  - {at: 0s, event: pods, app: web-15, replicas: 6, requests: {cpu: 500m, memory: 1024Mi}, job: false, startup: 20s, min_available: 4}
  - {at: 0s, event: pods, app: web-16, replicas: 6, requests: {cpu: 300m, memory: 1843Mi}, job: false, startup: 20s, min_available: 4, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-17, replicas: 2, requests: {cpu: 1000m, memory: 3072Mi}, job: false, startup: 20s, min_available: 1, spread: topology.kubernetes.io/zone, anti_affinity: kubernetes.io/hostname}
  - {at: 0s, event: pods, app: web-18, replicas: 2, requests: {cpu: 1500m, memory: 4608Mi}, job: false, startup: 20s, min_available: 1}
  - {at: 0s, event: pods, app: web-19, replicas: 10, requests: {cpu: 500m, memory: 1536Mi}, job: false, startup: 20s, min_available: 7}
  - {at: 0s, event: pods, app: web-2, replicas: 13, requests: {cpu: 2000m, memory: 6144Mi}, job: false, startup: 20s, min_available: 9}
  - {at: 0s, event: pods, app: web-20, replicas: 6, requests: {cpu: 1500m, memory: 3072Mi}, job: false, startup: 20s, min_available: 4}
  - {at: 0s, event: pods, app: web-21, replicas: 17, requests: {cpu: 750m, memory: 3072Mi}, job: false, startup: 20s, min_available: 12, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-22, replicas: 22, requests: {cpu: 1000m, memory: 6144Mi}, job: false, startup: 20s, min_available: 16}
  - {at: 0s, event: pods, app: web-23, replicas: 2, requests: {cpu: 300m, memory: 307Mi}, job: false, startup: 20s, min_available: 1}
  - {at: 0s, event: pods, app: web-24, replicas: 2, requests: {cpu: 100m, memory: 307Mi}, job: false, startup: 20s, min_available: 1, spread: topology.kubernetes.io/zone, anti_affinity: kubernetes.io/hostname}
  - {at: 0s, event: pods, app: web-25, replicas: 2, requests: {cpu: 750m, memory: 1536Mi}, job: false, startup: 20s, min_available: 1}
  - {at: 0s, event: pods, app: web-26, replicas: 4, requests: {cpu: 300m, memory: 307Mi}, job: false, startup: 20s, min_available: 3}
  - {at: 0s, event: pods, app: web-27, replicas: 2, requests: {cpu: 750m, memory: 2304Mi}, job: false, startup: 20s, min_available: 1, anti_affinity: kubernetes.io/hostname}
  - {at: 0s, event: pods, app: web-28, replicas: 2, requests: {cpu: 2000m, memory: 12288Mi}, job: false, startup: 20s, min_available: 1, anti_affinity: kubernetes.io/hostname}
  - {at: 0s, event: pods, app: web-29, replicas: 2, requests: {cpu: 1500m, memory: 4608Mi}, job: false, startup: 20s, min_available: 1, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-3, replicas: 2, requests: {cpu: 500m, memory: 512Mi}, job: false, startup: 20s, min_available: 1}
  - {at: 0s, event: pods, app: web-30, replicas: 3, requests: {cpu: 300m, memory: 614Mi}, job: false, startup: 20s, min_available: 2, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-31, replicas: 2, requests: {cpu: 300m, memory: 614Mi}, job: false, startup: 20s, min_available: 1, anti_affinity: kubernetes.io/hostname}
  - {at: 0s, event: pods, app: web-32, replicas: 2, requests: {cpu: 100m, memory: 307Mi}, job: false, startup: 20s, min_available: 1, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-33, replicas: 16, requests: {cpu: 1500m, memory: 4608Mi}, job: false, startup: 20s, min_available: 12, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-34, replicas: 17, requests: {cpu: 1500m, memory: 3072Mi}, job: false, startup: 20s, min_available: 12, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-35, replicas: 4, requests: {cpu: 500m, memory: 1536Mi}, job: false, startup: 20s, min_available: 3, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-36, replicas: 3, requests: {cpu: 750m, memory: 768Mi}, job: false, startup: 20s, min_available: 2}
  - {at: 0s, event: pods, app: web-37, replicas: 5, requests: {cpu: 1000m, memory: 6144Mi}, job: false, startup: 20s, min_available: 3, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-38, replicas: 2, requests: {cpu: 250m, memory: 512Mi}, job: false, startup: 20s, min_available: 1, anti_affinity: kubernetes.io/hostname}
  - {at: 0s, event: pods, app: web-39, replicas: 15, requests: {cpu: 250m, memory: 512Mi}, job: false, startup: 20s, min_available: 11, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: pods, app: web-4, replicas: 3, requests: {cpu: 750m, memory: 1536Mi}, job: false, startup: 20s, min_available: 2}
  - {at: 0s, event: pods, app: web-5, replicas: 6, requests: {cpu: 150m, memory: 307Mi}, job: false, startup: 20s, min_available: 4}
  - {at: 0s, event: pods, app: web-6, replicas: 2, requests: {cpu: 1000m, memory: 3072Mi}, job: false, startup: 20s, min_available: 1}
  - {at: 0s, event: pods, app: web-7, replicas: 9, requests: {cpu: 1500m, memory: 3072Mi}, job: false, startup: 20s, min_available: 6}
  - {at: 0s, event: pods, app: web-8, replicas: 12, requests: {cpu: 300m, memory: 614Mi}, job: false, startup: 20s, min_available: 9}
  - {at: 0s, event: pods, app: web-9, replicas: 7, requests: {cpu: 250m, memory: 256Mi}, job: false, startup: 20s, min_available: 5}
expect: {waiting: 0}
