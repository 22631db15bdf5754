# A node in zone c runs replicas of two StatefulSets, and that of app2 must stay in the zone. The other node there has
# room for only one of them. Their successors appear when the drain is over, so if the scheduler gave that room to app1,
# app2 would wait for a new node. The drain must not begin.
end: 15min
speed: {poll: 60s}
providers: {cloud: {boots: 60s, stops: 30s}}
workloads:
  prod:
    kind: kubernetes
    buy_for_preferences: true
    expander: cost
    pools:
      general:
        provider: cloud
        max: 1000
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m5.2xlarge, m6a.large, m6a.xlarge, m6a.2xlarge, m6a.4xlarge, c6a.2xlarge]}
        - {key: topology.kubernetes.io/zone, operator: In, values: [us-east-1a, us-east-1b, us-east-1c]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}
        scale_down: {consolidate_after: 1min}
    scale_down: {budgets: {general: {nodes: "30%"}}}
machines:
  general/m5.2xlarge-on-demand-us-east-1a: 2
  general/m5.2xlarge-on-demand-us-east-1b: 2
  general/m5.2xlarge-on-demand-us-east-1c: 2
timeline:
  - {at: 0s, event: daemon_set, requests: {cpu: 300m, memory: 500Mi}}
  - {at: 0min, event: pods, app: app0, replicas: 2, requests: {cpu: 3000m, memory: 9000Mi}, startup: 30s, grace_period: 2min, spread: topology.kubernetes.io/zone}
  - {at: 0s, event: apply, manifests: [{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: app1}, spec: {replicas: 0, selector: {matchLabels: {app: app1}}, template: {metadata: {labels: {app: app1}}, spec: {containers: [{image: app, name: main}]}}}}]}
  - {at: 0min, event: pods, app: app1, replicas: 5, min_available: 3, requests: {cpu: 1000m, memory: 3000Mi}, startup: 3min, grace_period: 30s}
  - {at: 0s, event: apply, manifests: [{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: app2}, spec: {replicas: 0, selector: {matchLabels: {app: app2}}, template: {metadata: {labels: {app: app2}}, spec: {containers: [{image: app, name: main}]}}}}]}
  - {at: 0min, event: pods, app: app2, replicas: 3, requests: {cpu: 3000m, memory: 9000Mi}, startup: 3min, grace_period: 30s, spread: topology.kubernetes.io/zone}
  - {at: 0min, event: pods, app: app3, replicas: 3, requests: {cpu: 500m, memory: 1500Mi}, startup: 5s, grace_period: 30s, spread: kubernetes.io/hostname}
  - {at: 0min, event: pods, app: app4, replicas: 4, requests: {cpu: 3000m, memory: 9000Mi}, startup: 90s, grace_period: 30s, spread: kubernetes.io/hostname}
expect: {wait: 30s, launched: 0}
