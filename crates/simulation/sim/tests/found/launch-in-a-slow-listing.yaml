# Launches were repeated because of an old listing, which doubled the machines.
seed: 1262
end: 300s
speed: {poll: 5s, call: 39ms, call_max: 1985ms, restart: 1799ms}
providers:
  alpha: {appears: 2s, boots: 12s, stops: 7s, renames: false}
  beta: {appears: 3s, boots: 15s, stops: 3s, renames: true}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 20s, unready: 65s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 4, template: {boot: 7s}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 4, template: {boot: 6s}}, k3: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.43, min: 0, max: 3, template: {boot: 1s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 5, template: {boot: 6s}}, p2: {provider: beta, min: 1, max: 5, template: {boot: 1s}}, p3: {provider: alpha, min: 1, max: 4, template: {boot: 6s}}}}
timeline:
  - {at: 67s, event: pods, app: app0, replicas: 6, requests: {cpu: 3600m, memory: 1Gi, pods: 1}, job: true}
  - {at: 14s, event: pods, app: app0, replicas: 1, requests: {cpu: 2000m, memory: 1Gi, pods: 1}}
  - {at: 46580ms, event: calls, call: list, fault: slow, by: 23s, times: 2}
