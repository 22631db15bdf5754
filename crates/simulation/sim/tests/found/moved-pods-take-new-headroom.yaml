# Pods that had a place on a starting node took the machines just launched as headroom, so these were bought twice.
seed: 19080
end: 300s
speed: {poll: 5s, call: 30ms, call_max: 84ms, restart: 1526ms}
providers:
  alpha: {appears: 3s, boots: 18s, stops: 2s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 54s, unready: 41s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 1, max: 5, template: {boot: 9s}}, k2: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 1, max: 5, template: {boot: 8s}, headroom: {count: 1, shape: {cpu: 500m}}}, k3: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.13, min: 0, max: 5, template: {boot: 2s}, headroom: {count: 1, shape: {cpu: 500m}}}}}
timeline:
  - {at: 118s, event: pods, app: app1, replicas: 4, requests: {cpu: 900m, memory: 1Gi, pods: 1}}
  - {at: 30s, event: pods, app: app0, replicas: 4, requests: {cpu: 500m, memory: 1Gi, pods: 1}, min_available: 2}
  - {at: 97742ms, event: calls, call: list, fault: partial, by: 14s, times: 3}
  - {at: 53933ms, event: not_ready, percent: 1, lasts: 126s}
  - {at: 121s, event: operator, action: drain, pool: k2, max: 2, lasts: 50s}
