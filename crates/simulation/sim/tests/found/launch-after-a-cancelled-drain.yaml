# A drain was cancelled for pending pods, and nodes were launched for them all the same.
seed: 29740
end: 300s
speed: {poll: 5s, call: 47ms, call_max: 491ms, restart: 309ms}
providers:
  alpha: {appears: 2s, boots: 8s, stops: 10s, renames: false}
  beta: {appears: 3s, boots: 4s, stops: 8s, renames: true}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 53s, unready: 74s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 1, max: 5, template: {boot: 6s}}, k2: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 5, template: {boot: 3s}}, k3: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.13, min: 0, max: 5, template: {boot: 3s}}}}
timeline:
  - {at: 63s, event: pods, app: app2, replicas: 1, requests: {cpu: 3600m, memory: 1Gi, pods: 1}, min_available: 0}
  - {at: 151s, event: pods, app: app0, replicas: 6, requests: {cpu: 500m, memory: 1Gi, pods: 1}, min_available: 3}
  - {at: 95s, event: pods, app: app2, replicas: 1, requests: {cpu: 900m, memory: 1Gi, pods: 1}}
