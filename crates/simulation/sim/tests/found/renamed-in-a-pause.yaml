# A machine got another id while Ostler was paused, and was ended as one that never joined.
seed: 1066
end: 300s
speed: {poll: 5s, call: 40ms, call_max: 960ms, restart: 1802ms}
providers:
  alpha: {appears: 1s, boots: 0s, stops: 2s, renames: false}
  beta: {appears: 1s, boots: 14s, stops: 6s, renames: true}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 25s, unready: 63s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 3, template: {boot: 4s}}, k2: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 4, template: {boot: 1s}}, k3: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.23, min: 0, max: 3, template: {boot: 3s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 0, max: 4, template: {boot: 5s}}}}
timeline:
  - {at: 17s, event: pods, app: app0, replicas: 4, requests: {cpu: 500m, memory: 1Gi, pods: 1}, min_available: 2}
  - {at: 56s, event: query, workers: 2, lasts: 54s}
  - {at: 11s, event: query, workers: 3, lasts: 39s}
  - {at: 23721ms, event: pause, lasts: 54s}
