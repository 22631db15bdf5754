# A drain was cancelled by the following plan, because the pods had no place after all.
seed: 372
end: 300s
speed: {poll: 5s, call: 39ms, call_max: 483ms, restart: 399ms}
providers:
  alpha: {appears: 2s, boots: 13s, stops: 8s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 47s, unready: 41s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 3, template: {boot: 2s}}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 0, max: 3, template: {boot: 10s}}, k3: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.23, min: 1, max: 3, template: {boot: 6s}}}}
timeline:
  - {at: 1s, event: pods, app: app0, replicas: 4, requests: {cpu: 500m, memory: 1Gi, pods: 1}}
  - {at: 37s, event: pods, app: app1, replicas: 5, requests: {cpu: 1800m, memory: 1Gi, pods: 1}}
  - {at: 284s, event: pods, app: app2, replicas: 2, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 132s, event: pods, app: app1, replicas: 5, requests: {cpu: 500m, memory: 1Gi, pods: 1}}
  - {at: 46133ms, event: clock, back: 1h}
