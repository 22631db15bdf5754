# An outdated node waits for a pod of a slow drain. Its replacement must not be launched again and again.
seed: 9602394
end: 300s
speed: {poll: 5s, call: 47ms, call_max: 1141ms, restart: 2176ms}
providers:
  alpha: {appears: 0s, boots: 15s, stops: 7s, renames: false, groups: true, knows_nodes: true, sets_up: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 56s, unready: 54s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: true, drain: {timeout: 30s}, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 2, template: {boot: 4s}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 3, template: {boot: 5s}}}}
timeline:
  - {at: 60s, event: pods, app: operator, replicas: 3, requests: {cpu: 250m, memory: 1Gi, pods: 1}, tolerations: ["ostler.dev/drain=preemption:NoSchedule"], min_available: 1, startup: 5s}
  - {at: 5s, event: pods, app: lingering, replicas: 3, requests: {cpu: 250m, memory: 1Gi, pods: 1}, grace_period: 12min, min_available: 0, startup: 0s}
  - {at: 60s, event: pods, app: lingering, replicas: 1, requests: {cpu: 250m, memory: 1Gi, pods: 1}, grace_period: 12min, min_available: 0, startup: 0s}
  - {at: 0s, event: pods, app: slow, replicas: 1, requests: {cpu: 600m}, surge: true}
  - {at: 92s, event: outdate, pool: k1}
