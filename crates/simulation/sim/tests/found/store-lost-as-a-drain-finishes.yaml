# The store is lost while a drain finishes. The drained node never counted as joined, and its machine stayed for good.
seed: 9904651
end: 300s
speed: {poll: 5s, call: 37ms, call_max: 2143ms, restart: 1604ms}
providers:
  alpha: {appears: 3s, boots: 8s, stops: 3s, renames: true}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 36s, unready: 74s, delay_after_add: 20s, delay_after_failure: 30s, move_cost: 4s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 4, template: {boot: 3s}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 3, template: {boot: 2s}}, any-kubernetes: {provider: alpha, min: 1, max: 2, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}, {key: example.com/team, operator: Exists}]}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 4, template: {boot: 9s}}, any-polars: {provider: alpha, min: 0, max: 6, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}]}}}
timeline:
  - {at: 79s, event: pods, app: app0, replicas: 3, requests: {cpu: 2000m, memory: 1Gi, pods: 1}}
  - {at: 28553ms, event: calls, call: list, fault: partial, by: 7s, times: 3}
  - {at: 119291ms, event: calls, call: list, fault: slow, by: 21s, times: 4}
  - {at: 120997ms, event: store, fault: locked, lasts: 4s}
  - {at: 137573ms, event: restart, records: nothing, late_calls: true}
  - {at: 114725ms, event: clock, forward: 2min}
  - {at: 23999ms, event: clock, forward: 5s}
  - {at: 60s, event: pods, app: tolerant, replicas: 3, requests: {cpu: 250m, memory: 1Gi, pods: 1}, tolerates_all: true, min_available: 0, startup: 0s}
  - {at: 5s, event: pods, app: operator, replicas: 2, requests: {cpu: 250m, memory: 1Gi, pods: 1}, tolerations: ["ostler.dev/drain=preemption:NoSchedule"], min_available: 1, startup: 5s}
  - {at: 107s, event: bounds, pool: k1, min: 0, max: 0}
