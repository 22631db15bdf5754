# Ostler's defaults, with a choice of EC2's instance types in three zones. The load of a shop falls and rises again
# every hour. The database has a PodDisruptionBudget that allows no eviction.
providers:
  cloud: {appears: 0s, boots: 0s, stops: 0s}
speed: {poll: 10s, call: 0s}
end: 24h
workloads:
  demo:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 40
        template: {boot: 60s}
        requirements:
          - {key: karpenter.k8s.aws/instance-family, operator: In, values: [c6i, m6i, r6i]}
          - {key: karpenter.k8s.aws/instance-size, operator: In, values: [large, xlarge, 2xlarge]}
          - {key: topology.kubernetes.io/zone, operator: In, values: [us-east-1a, us-east-1b, us-east-1c]}
timeline:
  - {at: 0s, event: daemon_set, requests: {cpu: 100m, memory: 128Mi}}
  - at: 0s
    event: pods
    app: db
    replicas: 2
    requests: {cpu: 1, memory: 24Gi}
    min_available: 2
    node_selector: {karpenter.k8s.aws/instance-family: r6i}
    anti_affinity: topology.kubernetes.io/zone
  - {at: 0s, every: 1h, event: pods, app: web, replicas: 30, requests: {cpu: 1, memory: 1Gi}, spread: topology.kubernetes.io/zone}
  - {at: 0s, every: 1h, event: pods, app: api, replicas: 18, requests: {cpu: 1500m, memory: 5Gi}}
  - {at: 0s, every: 1h, event: pods, app: search, replicas: 6, requests: {cpu: 3, memory: 6Gi}}
  - {at: 5min, every: 1h, event: pods, app: web, replicas: 15}
  - {at: 8min, every: 1h, event: pods, app: api, replicas: 8}
  - {at: 10min, every: 1h, event: pods, app: search, replicas: 3}
