# A busy node of another launch attempt was taken for the terminated machine under a new id.
seed: 24904
end: 300s
speed: {poll: 5s, call: 37ms, call_max: 1184ms, restart: 5953ms}
providers:
  alpha: {appears: 2s, boots: 7s, stops: 9s, renames: false}
  beta: {appears: 3s, boots: 6s, stops: 1s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 39s, unready: 59s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 2, template: {boot: 4s}}}}
timeline:
  - {at: 167s, event: pods, app: app0, replicas: 1, requests: {cpu: 2000m, memory: 1Gi, pods: 1}}
  - {at: 184s, event: pods, app: app2, replicas: 2, requests: {cpu: 1000m, memory: 1Gi, pods: 1}, min_available: 1}
  - {at: 17207ms, event: calls, call: launch, fault: late, by: 33s, times: 3}
  - {at: 230542ms, event: kill, pool: k1}
