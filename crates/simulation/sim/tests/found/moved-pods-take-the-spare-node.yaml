# The scheduler put moved pods on the spare node, so each removal was followed by a launch for headroom.
seed: 9502423
end: 300s
speed: {poll: 5s, call: 21ms, call_max: 288ms, restart: 737ms}
providers:
  alpha: {appears: 2s, boots: 4s, stops: 9s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 32s, unready: 42s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true, budgets: {slow: {nodes: 1, within: 60s}}}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, limits: {per_hour: 1.50}, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 1, max: 4, template: {boot: 3s}, labels: {zone: b}, headroom: {count: 1, shape: {cpu: 500m}}}, any-kubernetes: {provider: alpha, min: 0, max: 2, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge, r6a.2xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}, {key: example.com/team, operator: Exists}]}}}
timeline:
  - {at: 225s, event: pods, app: app1, replicas: 4, requests: {cpu: 500m, memory: 1Gi, pods: 1}, min_available: 2, grace_period: 90s}
  - {at: 221787ms, event: clock, forward: 2min}
  - {at: 26s, event: pods, app: choosy, requests: {cpu: 700m, memory: 1Gi, pods: 1}, node_selector: {karpenter.k8s.aws/instance-family: c5a}, replicas: 5}
  - {at: 300s, event: pods, app: choosy, requests: {cpu: 700m, memory: 1Gi, pods: 1}, node_selector: {karpenter.k8s.aws/instance-family: c5a}, replicas: 0}
