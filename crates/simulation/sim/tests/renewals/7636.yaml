# Nodes reach `max_age` faster than they are renewed, so the cluster is never quiet while it has pods.
seed: 7636
end: 300s
speed: {poll: 5s, call: 7ms, call_max: 710ms, restart: 279ms}
providers:
  alpha: {appears: 1s, boots: 7s, stops: 6s, renames: false}
  beta: {appears: 3s, boots: 11s, stops: 5s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 52s, unready: 60s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 1, max: 24, template: {boot: 9s}, max_age: 582s}, k2: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 24, template: {boot: 2s}, max_age: 563s}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 1, max: 12, template: {boot: 7s}, price: 0.24}}}
timeline:
  - {at: 119s, event: pods, app: app0, replicas: 30, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 283s, event: pods, app: app1, replicas: 18, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 69s, event: pods, app: app2, replicas: 12, requests: {cpu: 500m, memory: 1Gi, pods: 1}}
  - {at: 1s, event: pods, app: app0, replicas: 36, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 27s, event: pods, app: app1, replicas: 6, requests: {cpu: 900m, memory: 1Gi, pods: 1}}
  - {at: 242s, event: query, workers: 3, lasts: 108s}
  - {at: 277s, event: query, workers: 10, lasts: 110s}
  - {at: 170s, event: query, workers: 4, lasts: 64s}
  - {at: 246s, event: query, workers: 9, lasts: 112s}
  - {at: 261s, event: query, workers: 6, lasts: 25s}
  - {at: 23093ms, event: calls, call: list, fault: failed, by: 32s, times: 3}
  - {at: 87358ms, event: calls, call: list, fault: failed, by: 4s, times: 2}
  - {at: 183668ms, event: calls, call: list, fault: failed, by: 7s, times: 3}
  - {at: 26988ms, event: kill, pool: p1}
  - {at: 193819ms, event: never_join, workload: kubernetes, count: 2}
  - {at: 220961ms, event: never_join, workload: polars, count: 2}
  - {at: 63729ms, event: silence, workload: kubernetes, lasts: 25s}
  - {at: 163541ms, event: silence, workload: kubernetes, lasts: 26s}
  - {at: 102700ms, event: outdate, pool: k1}
expect:
  reasons: [removed_expired]
