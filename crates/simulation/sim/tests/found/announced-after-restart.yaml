# After a restart with an old copy of the store, a replacement for a node that was about to be taken away was refused
# by the audit.
seed: 1368
end: 300s
speed: {poll: 5s, call: 50ms, call_max: 1743ms, restart: 4679ms}
providers:
  alpha: {appears: 0s, boots: 9s, stops: 7s, renames: false}
  beta: {appears: 3s, boots: 12s, stops: 10s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 48s, unready: 47s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 3, template: {boot: 7s}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 2, template: {boot: 7s}}, k3: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.13, min: 0, max: 3, template: {boot: 7s}}}}
timeline:
  - {at: 217s, event: pods, app: app0, replicas: 4, requests: {cpu: 1000m, memory: 1Gi, pods: 1}, min_available: 2}
  - {at: 267759ms, event: reclaim, pool: k1, notice: 60s}
  - {at: 270287ms, event: restart, records: old, age: 110s, late_calls: false}
