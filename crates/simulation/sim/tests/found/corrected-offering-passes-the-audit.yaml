# The audit dropped a plan that corrected the offering of a record.
seed: 7007423
end: 300s
speed: {poll: 5s, call: 20ms, call_max: 1688ms, restart: 5035ms}
providers:
  alpha: {appears: 2s, boots: 10s, stops: 2s, renames: true}
  beta: {appears: 0s, boots: 18s, stops: 6s, renames: true}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 58s, unready: 61s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: true, drain: {timeout: 30s}, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, limits: {resources: {cpu: 15}}, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 1, max: 2, template: {boot: 8s}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 2, template: {boot: 8s}}, k3: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.13, min: 1, max: 4, template: {boot: 2s}}, any-kubernetes: {provider: beta, min: 0, max: 2, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}]}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, limits: {per_hour: 1.75}, pools: {p1: {provider: beta, min: 0, max: 2, template: {boot: 3s}, price: 0.32}, any-polars: {provider: beta, min: 0, max: 5, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot]}]}}}
timeline:
  - {at: 19s, event: pods, app: app2, replicas: 6, requests: {cpu: 1800m, memory: 1Gi, pods: 1}, min_available: 3}
  - {at: 14s, event: pods, app: app1, replicas: 1, requests: {cpu: 500m, memory: 1Gi, pods: 1}}
  - {at: 85s, event: query, workers: 1, lasts: 71s}
  - {at: 98s, event: query, workers: 2, lasts: 65s}
  - {at: 51s, event: query, workers: 2, lasts: 23s}
  - {at: 57667ms, event: store, fault: full, lasts: 25s}
  - {at: 113077ms, event: restart, records: old, age: 26s, late_calls: false}
  - {at: 198971ms, event: restart, records: old, age: 98s, late_calls: false}
  - {at: 94s, event: refuse, pool: any-polars, labels: {karpenter.sh/capacity-type: spot}, error: quota, lasts: 84s}
  - {at: 113s, event: kill, pool: any-polars}
