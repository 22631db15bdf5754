# Nodes reach `max_age` faster than they are renewed, so the cluster is never quiet while it has pods.
seed: 5860
end: 300s
speed: {poll: 5s, call: 48ms, call_max: 640ms, restart: 3949ms}
providers:
  alpha: {appears: 1s, boots: 19s, stops: 4s, renames: false}
  beta: {appears: 1s, boots: 13s, stops: 2s, renames: true}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 22s, unready: 78s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 24, template: {boot: 9s}, max_age: 584s}, k2: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 1, max: 18, template: {boot: 9s}}, k3: {provider: beta, resources: {cpu: 2, memory: 16Gi}, price: 0.23, min: 1, max: 24, template: {boot: 1s}, max_age: 426s}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 0, max: 18, template: {boot: 6s}}}}
timeline:
  - {at: 135s, event: pods, app: app0, replicas: 6, requests: {cpu: 1000m, memory: 1Gi, pods: 1}, min_available: 3}
  - {at: 222s, event: pods, app: app1, replicas: 24, requests: {cpu: 500m, memory: 1Gi, pods: 1}}
  - {at: 151s, event: query, workers: 14, lasts: 110s}
  - {at: 99s, event: query, workers: 13, lasts: 77s}
  - {at: 79s, event: query, workers: 18, lasts: 109s}
  - {at: 94s, event: query, workers: 18, lasts: 88s}
  - {at: 288s, event: query, workers: 11, lasts: 97s}
  - {at: 177s, event: query, workers: 2, lasts: 108s}
  - {at: 225581ms, event: refuse, pool: p1, error: quota, lasts: 52s}
  - {at: 99428ms, event: refuse, pool: k3, error: transient, lasts: 57s}
  - {at: 174670ms, event: outage, lasts: 37s}
  - {at: 220156ms, event: outage, lasts: 58s}
  - {at: 285102ms, event: outage, lasts: 57s}
  - {at: 120537ms, event: kill, pool: k3}
  - {at: 267896ms, event: kill, pool: k2}
  - {at: 207128ms, event: kill, pool: p1}
  - {at: 5348ms, event: reject_drains, workload: kubernetes, count: 3}
  - {at: 19977ms, event: silence, workload: kubernetes, lasts: 56s}
  - {at: 278283ms, event: not_ready, percent: 100, lasts: 141s}
  - {at: 233413ms, event: outdate, pool: k3}
  - {at: 299466ms, event: outdate, pool: k1}
expect:
  reasons: [removed_expired]
