# The scheduler placed evicted pods differently, so a node was drained and launched again every minute.
seed: 3310
end: 300s
speed: {poll: 5s, call: 17ms, call_max: 1811ms, restart: 3147ms}
providers:
  alpha: {appears: 2s, boots: 17s, stops: 5s, renames: true}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 36s, unready: 40s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 4, template: {boot: 5s}}}}
timeline:
  - {at: 182s, event: pods, app: app0, replicas: 4, requests: {cpu: 500m, memory: 1Gi, pods: 1}}
  - {at: 72s, event: pods, app: app2, replicas: 1, requests: {cpu: 500m, memory: 1Gi, pods: 1}}
  - {at: 290s, event: pods, app: app0, replicas: 2, requests: {cpu: 250m, memory: 1Gi, pods: 1}}
  - {at: 216s, event: pods, app: app1, replicas: 2, requests: {cpu: 500m, memory: 1Gi, pods: 1}, min_available: 1}
