# Records that were read again after a clock jump made starting nodes overdue.
seed: 40258
end: 300s
speed: {poll: 5s, call: 18ms, call_max: 1281ms, restart: 5016ms}
providers:
  alpha: {appears: 2s, boots: 19s, stops: 7s, renames: true}
  beta: {appears: 0s, boots: 11s, stops: 3s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 56s, unready: 49s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 2, template: {boot: 5s}}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 0, max: 5, template: {boot: 5s}}, k3: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.13, min: 0, max: 5, template: {boot: 9s}}}}
timeline:
  - {at: 43s, event: pods, app: app2, replicas: 1, requests: {cpu: 2000m, memory: 1Gi, pods: 1}, min_available: 0}
  - {at: 60s, event: pods, app: app0, replicas: 4, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 68s, event: pods, app: app1, replicas: 6, requests: {cpu: 500m, memory: 1Gi, pods: 1}}
  - {at: 93497ms, event: store, fault: full, lasts: 3s}
  - {at: 90178ms, event: clock, forward: 1h}
