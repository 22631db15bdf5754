# The failure of a drain was forgotten because the cluster could not be observed.
seed: 61317
end: 300s
speed: {poll: 5s, call: 44ms, call_max: 1434ms, restart: 5887ms}
providers:
  alpha: {appears: 3s, boots: 3s, stops: 10s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 46s, unready: 41s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 2, template: {boot: 9s}}, k2: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 2, template: {boot: 7s}}}}
timeline:
  - {at: 25s, event: pods, app: app0, replicas: 1, requests: {cpu: 250m, memory: 1Gi, pods: 1}, min_available: 0}
  - {at: 262s, event: pods, app: app1, replicas: 5, requests: {cpu: 500m, memory: 1Gi, pods: 1}}
  - {at: 169s, event: pods, app: app2, replicas: 6, requests: {cpu: 500m, memory: 1Gi, pods: 1}}
  - {at: 146635ms, event: calls, call: list, fault: slow, by: 32s, times: 3}
  - {at: 164830ms, event: calls, call: list, fault: partial, by: 16s, times: 4}
  - {at: 188799ms, event: kill, pool: k1}
  - {at: 180660ms, event: silence, workload: kubernetes, lasts: 59s}
  - {at: 292961ms, event: silence, workload: kubernetes, lasts: 37s}
  - {at: 20935ms, event: silence, workload: kubernetes, lasts: 60s}
