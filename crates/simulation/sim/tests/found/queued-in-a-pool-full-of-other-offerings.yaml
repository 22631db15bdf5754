# A pod waited forever for a launch in a pool that adopted machines of other offerings had filled.
seed: 7001972
end: 300s
speed: {poll: 5s, call: 8ms, call_max: 1017ms, restart: 3964ms}
providers:
  alpha: {appears: 1s, boots: 0s, stops: 6s, renames: false, groups: true, knows_nodes: true, sets_up: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 28s, unready: 67s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false, budgets: {slow: {nodes: 1, within: 60s}}}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 1, max: 2, template: {boot: 10s}, headroom: {count: 1, shape: {cpu: 500m}}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 1, max: 4, template: {boot: 7s}, offerings: {a: {}, b: {labels: {zone: c}, price: 0.14, max: 3}}}, any-kubernetes: {provider: alpha, min: 1, max: 4, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}]}}}
timeline:
  - {at: 35s, event: pods, app: app0, replicas: 5, requests: {cpu: 900m, memory: 1Gi, pods: 1}, grace_period: 90s}
  - {at: 280s, event: pods, app: app1, replicas: 6, requests: {cpu: 900m, memory: 1Gi, pods: 1}, min_available: 3, grace_period: 90s}
  - {at: 154s, event: pods, app: app2, replicas: 3, requests: {cpu: 900m, memory: 1Gi, pods: 1}, grace_period: 90s}
  - {at: 146392ms, event: calls, call: launch, fault: failed, by: 22s, times: 1}
  - {at: 34556ms, event: kill, pool: k2/a}
  - {at: 113545ms, event: bounds, pool: k1, min: 1, max: 1}
  - {at: 155068ms, event: bounds, pool: k2/a, min: 0, max: 3}
  - {at: 178s, event: mistake, workload: kubernetes, kind: wrong_account, lasts: 223s}
