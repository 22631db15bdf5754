# Pods waited forever for a launch in a pool that adopted machines had filled.
seed: 1549
end: 300s
speed: {poll: 5s, call: 43ms, call_max: 319ms, restart: 2510ms}
providers:
  alpha: {appears: 3s, boots: 16s, stops: 0s, renames: false}
  beta: {appears: 2s, boots: 1s, stops: 2s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 41s, unready: 72s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 1, max: 4, template: {boot: 7s}}, k2: {provider: beta, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 0, max: 3, template: {boot: 8s}}, k3: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.43, min: 0, max: 3, template: {boot: 1s}}}}
timeline:
  - {at: 57s, event: pods, app: app0, replicas: 6, requests: {cpu: 3600m, memory: 1Gi, pods: 1}}
  - {at: 83s, event: pods, app: app1, replicas: 6, requests: {cpu: 1800m, memory: 1Gi, pods: 1}, job: true}
  - {at: 238s, event: pods, app: app2, replicas: 3, requests: {cpu: 2000m, memory: 1Gi, pods: 1}}
  - {at: 40511ms, event: calls, call: launch, fault: late, by: 28s, times: 3}
  - {at: 120404ms, event: restart, records: old, age: 54s, late_calls: false}
