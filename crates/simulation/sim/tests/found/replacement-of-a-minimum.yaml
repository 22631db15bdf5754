# Replacements stayed for a node that had become the minimum of its pool.
seed: 15195
end: 300s
speed: {poll: 5s, call: 13ms, call_max: 2053ms, restart: 3096ms}
providers:
  alpha: {appears: 0s, boots: 5s, stops: 8s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 20s, unready: 54s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 5, template: {boot: 9s}}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 0, max: 4, template: {boot: 6s}}}}
timeline:
  - {at: 150s, event: pods, app: app0, replicas: 0, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 227s, event: pods, app: app2, replicas: 2, requests: {cpu: 3600m, memory: 1Gi, pods: 1}}
  - {at: 68s, event: pods, app: app0, replicas: 2, requests: {cpu: 500m, memory: 1Gi, pods: 1}, job: true}
  - {at: 201s, event: pods, app: app2, replicas: 3, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 83687ms, event: reject_drains, workload: kubernetes, count: 3}
  - {at: 216343ms, event: bounds, pool: k2, min: 1, max: 1}
