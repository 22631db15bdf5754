# A plan on an old observation forgot when a partition had healed, and gave up a node that was ready again.
seed: 9501655
end: 300s
speed: {poll: 5s, call: 42ms, call_max: 2069ms, restart: 5101ms}
providers:
  alpha: {appears: 2s, boots: 12s, stops: 6s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 27s, unready: 55s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false, budgets: {slow: {nodes: 1, within: 60s}}}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 1, max: 2, template: {boot: 10s}, labels: {zone: b}}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 0, max: 3, template: {boot: 8s}, labels: {zone: a}}, any-kubernetes: {provider: alpha, min: 1, max: 4, template: {boot: 5s, allocatable: {ephemeral-storage: 8Gi, pods: 20}}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge, r6a.2xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}, {key: example.com/team, operator: Exists}]}}}
timeline:
  - {at: 274949ms, event: bounds, pool: k2, min: 1, max: 5}
  - {at: 228805ms, event: pause, lasts: 100s}
  - {at: 102s, event: pods, app: shop, replicas: 3, requests: {cpu: 250m, memory: 1Gi, pods: 1}, rollout: true, startup: 300s}
  - {at: 131s, event: not_ready, percent: 100, lasts: 78s}
  - {at: 132s, event: not_ready, percent: 40, lasts: 95s}
