# Pods of a node that drained were counted on the room of another one, which was drained as well.
seed: 688
end: 300s
speed: {poll: 5s, call: 22ms, call_max: 288ms, restart: 4322ms}
providers:
  alpha: {appears: 1s, boots: 10s, stops: 8s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 38s, unready: 64s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 4, template: {boot: 4s}}}}
timeline:
  - {at: 164s, event: pods, app: app0, replicas: 5, requests: {cpu: 500m, memory: 1Gi, pods: 1}, min_available: 2, job: true}
  - {at: 139s, event: pods, app: app2, replicas: 4, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 45s, event: pods, app: app0, replicas: 1, requests: {cpu: 500m, memory: 1Gi, pods: 1}, min_available: 0}
  - {at: 129121ms, event: calls, call: list, fault: slow, by: 25s, times: 3}
