# The drain of a node that was not ready was taken back for pending pods.
seed: 7008942
end: 300s
speed: {poll: 5s, call: 13ms, call_max: 2235ms, restart: 3651ms}
providers:
  alpha: {appears: 1s, boots: 0s, stops: 6s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 30s, unready: 71s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 3, template: {boot: 8s}}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 0, max: 2, template: {boot: 7s}}, k3: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.43, min: 0, max: 5, template: {boot: 4s}}}}
timeline:
  - {at: 264s, event: pods, app: app1, replicas: 4, requests: {cpu: 1800m, memory: 1Gi, pods: 1}, min_available: 2, grace_period: 30s}
  - {at: 144s, event: pods, app: app0, replicas: 2, requests: {cpu: 1000m, memory: 1Gi, pods: 1}, grace_period: 90s}
  - {at: 105045ms, event: calls, call: list, fault: partial, by: 19s, times: 4}
  - {at: 141587ms, event: calls, call: list, fault: partial, by: 24s, times: 3}
  - {at: 256416ms, event: not_ready, percent: 100, lasts: 91s}
  - {at: 53131ms, event: bounds, pool: k3, min: 1, max: 5}
