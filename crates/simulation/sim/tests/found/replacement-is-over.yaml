# A finished replacement kept its new node for one more plan.
seed: 1972
end: 300s
speed: {poll: 5s, call: 19ms, call_max: 1433ms, restart: 326ms}
providers:
  alpha: {appears: 0s, boots: 4s, stops: 3s, renames: false}
  beta: {appears: 0s, boots: 9s, stops: 2s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 52s, unready: 75s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 1, max: 4, template: {boot: 9s}}, k2: {provider: beta, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 0, max: 5, template: {boot: 1s}}}}
timeline:
  - {at: 34s, event: pods, app: app0, replicas: 3, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 82s, event: pods, app: app1, replicas: 3, requests: {cpu: 1800m, memory: 1Gi, pods: 1}}
  - {at: 186916ms, event: outdate, pool: k1}
  - {at: 42106ms, event: outdate, pool: k1}
  - {at: 292496ms, event: outdate, pool: k2}
  - {at: 95763ms, event: store, fault: locked, lasts: 27s}
