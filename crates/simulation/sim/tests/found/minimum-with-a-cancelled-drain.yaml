# The audit did not count a node whose drain was being cancelled, and dropped the plan.
seed: 73802
end: 300s
speed: {poll: 5s, call: 39ms, call_max: 1791ms, restart: 394ms}
providers:
  alpha: {appears: 3s, boots: 14s, stops: 8s, renames: false}
  beta: {appears: 1s, boots: 10s, stops: 10s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 26s, unready: 63s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 5, template: {boot: 4s}}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 1, max: 4, template: {boot: 9s}}, k3: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.43, min: 0, max: 3, template: {boot: 7s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 2, template: {boot: 6s}}, p2: {provider: beta, min: 0, max: 2, template: {boot: 10s}}, p3: {provider: beta, min: 0, max: 3, template: {boot: 8s}}}}
timeline:
  - {at: 4523ms, event: store, fault: unsure, lasts: 22s}
  - {at: 54978ms, event: restart, records: nothing, late_calls: false}
  - {at: 17153ms, event: restart, records: old, age: 47s, late_calls: true}
  - {at: 93491ms, event: restart, records: old, age: 40s, late_calls: true}
