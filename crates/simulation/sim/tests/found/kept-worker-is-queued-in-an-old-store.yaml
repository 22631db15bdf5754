# A restored store had a busy worker as queued, and every plan was dropped.
seed: 59234
end: 300s
speed: {poll: 5s, call: 21ms, call_max: 2007ms, restart: 4767ms}
providers:
  alpha: {appears: 0s, boots: 2s, stops: 6s, renames: false}
  beta: {appears: 1s, boots: 8s, stops: 10s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 40s, unready: 61s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 3, template: {boot: 4s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 0, max: 2, template: {boot: 5s}}, p2: {provider: beta, min: 0, max: 4, template: {boot: 2s}}}}
timeline:
  - {at: 10s, event: pods, app: app0, replicas: 1, requests: {cpu: 3600m, memory: 1Gi, pods: 1}}
  - {at: 205s, event: query, workers: 2, lasts: 94s}
  - {at: 106s, event: query, workers: 6, lasts: 108s}
  - {at: 4385ms, event: refuse, pool: k1, error: denied, lasts: 20s}
  - {at: 53036ms, event: calls, call: launch, fault: late, by: 23s, times: 4}
  - {at: 200844ms, event: restart, records: old, age: 65s, late_calls: true}
