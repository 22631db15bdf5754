# A cheaper node did not get the pods that were planned for it, so it was replaced back and forth.
seed: 2343
end: 300s
speed: {poll: 5s, call: 15ms, call_max: 2344ms, restart: 3047ms}
providers:
  alpha: {appears: 3s, boots: 14s, stops: 2s, renames: true}
  beta: {appears: 3s, boots: 9s, stops: 6s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 51s, unready: 56s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 4, template: {boot: 1s}}, k2: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 1, max: 2, template: {boot: 6s}}, k3: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.13, min: 1, max: 2, template: {boot: 7s}}}}
timeline:
  - {at: 268s, event: pods, app: app0, replicas: 1, requests: {cpu: 250m, memory: 1Gi, pods: 1}, min_available: 0}
  - {at: 248s, event: pods, app: app1, replicas: 1, requests: {cpu: 250m, memory: 1Gi, pods: 1}}
  - {at: 184s, event: pods, app: app2, replicas: 5, requests: {cpu: 900m, memory: 1Gi, pods: 1}}
  - {at: 101s, event: pods, app: app0, replicas: 3, requests: {cpu: 900m, memory: 1Gi, pods: 1}}
  - {at: 41s, event: pods, app: app2, replicas: 4, requests: {cpu: 900m, memory: 1Gi, pods: 1}, min_available: 2}
  - {at: 21354ms, event: calls, call: list, fault: partial, by: 31s, times: 1}
