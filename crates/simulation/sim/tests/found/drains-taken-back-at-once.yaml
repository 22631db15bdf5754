# The next plan packed the evicted pods less tightly, and cancelled a drain.
seed: 16637
end: 300s
speed: {poll: 5s, call: 50ms, call_max: 1086ms, restart: 880ms}
providers:
  alpha: {appears: 2s, boots: 16s, stops: 8s, renames: false}
  beta: {appears: 2s, boots: 12s, stops: 8s, renames: true}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 41s, unready: 80s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 2, template: {boot: 2s}}, k2: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 5, template: {boot: 8s}}, k3: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.23, min: 0, max: 3, template: {boot: 1s}}}}
timeline:
  - {at: 109s, event: pods, app: app0, replicas: 4, requests: {cpu: 900m, memory: 1Gi, pods: 1}}
  - {at: 57s, event: pods, app: app1, replicas: 2, requests: {cpu: 250m, memory: 1Gi, pods: 1}}
  - {at: 77s, event: pods, app: app2, replicas: 5, requests: {cpu: 900m, memory: 1Gi, pods: 1}}
  - {at: 151s, event: pods, app: app2, replicas: 5, requests: {cpu: 250m, memory: 1Gi, pods: 1}}
