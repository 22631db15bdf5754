# A pod took the new node of a replacement, and only a second plan launched another one.
seed: 104284
end: 300s
speed: {poll: 5s, call: 25ms, call_max: 1748ms, restart: 2628ms}
providers:
  alpha: {appears: 2s, boots: 9s, stops: 8s, renames: false}
  beta: {appears: 0s, boots: 18s, stops: 7s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 47s, unready: 54s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 5, template: {boot: 10s}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 5, template: {boot: 9s}, max_age: 484s}}}
timeline:
  - {at: 291s, event: pods, app: app2, replicas: 1, requests: {cpu: 250m, memory: 1Gi, pods: 1}, min_available: 0}
  - {at: 137s, event: pods, app: app0, replicas: 6, requests: {cpu: 2000m, memory: 1Gi, pods: 1}}
  - {at: 205343ms, event: clock, forward: 1h}
