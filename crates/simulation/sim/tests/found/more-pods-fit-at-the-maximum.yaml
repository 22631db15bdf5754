# A second plan found places for pods that the first had left out.
seed: 7586
end: 300s
speed: {poll: 5s, call: 44ms, call_max: 470ms, restart: 3572ms}
providers:
  alpha: {appears: 2s, boots: 4s, stops: 5s, renames: false}
  beta: {appears: 1s, boots: 16s, stops: 6s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 47s, unready: 61s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 3, template: {boot: 3s}}, k2: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 4, template: {boot: 4s}}}}
timeline:
  - {at: 47s, event: pods, app: app2, replicas: 2, requests: {cpu: 1800m, memory: 1Gi, pods: 1}}
  - {at: 5s, event: pods, app: app0, replicas: 3, requests: {cpu: 3600m, memory: 1Gi, pods: 1}}
  - {at: 56s, event: pods, app: app1, replicas: 5, requests: {cpu: 2000m, memory: 1Gi, pods: 1}}
  - {at: 4586ms, event: refuse, pool: k2, error: transient, lasts: 23s}
