# With one pool full, pods that fit in another waited for the next plan.
seed: 4165
end: 300s
speed: {poll: 5s, call: 3ms, call_max: 1211ms, restart: 3941ms}
providers:
  alpha: {appears: 3s, boots: 17s, stops: 3s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 56s, unready: 59s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 1, max: 4, template: {boot: 1s}}, k2: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 5, template: {boot: 8s}}, k3: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.43, min: 1, max: 4, template: {boot: 5s}}}}
timeline:
  - {at: 124s, event: pods, app: app0, replicas: 6, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 80s, event: pods, app: app1, replicas: 5, requests: {cpu: 3600m, memory: 1Gi, pods: 1}}
  - {at: 65s, event: pods, app: app2, replicas: 1, requests: {cpu: 2000m, memory: 1Gi, pods: 1}}
  - {at: 93084ms, event: calls, call: list, fault: failed, by: 22s, times: 4}
  - {at: 68565ms, event: outage, lasts: 48s}
  - {at: 138653ms, event: outage, lasts: 58s}
  - {at: 159082ms, event: reclaim, pool: k1, notice: 60s}
  - {at: 8224ms, event: remove_pool, pool: k3}
