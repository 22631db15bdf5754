# A replacement waited for the next plan after a launch was given up.
seed: 6598
end: 300s
speed: {poll: 5s, call: 43ms, call_max: 614ms, restart: 5565ms}
providers:
  alpha: {appears: 2s, boots: 13s, stops: 0s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 35s, unready: 68s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 4, template: {boot: 8s}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 5, template: {boot: 7s}}, k3: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.43, min: 1, max: 5, template: {boot: 9s}}}}
timeline:
  - {at: 257s, event: pods, app: app1, replicas: 3, requests: {cpu: 3600m, memory: 1Gi, pods: 1}}
  - {at: 28s, event: pods, app: app0, replicas: 6, requests: {cpu: 3600m, memory: 1Gi, pods: 1}}
  - {at: 269s, event: pods, app: app1, replicas: 0, requests: {cpu: 1000m, memory: 1Gi, pods: 1}, min_available: 0}
  - {at: 245591ms, event: never_join, workload: kubernetes, count: 2}
  - {at: 241388ms, event: bounds, pool: k2, min: 0, max: 0}
  - {at: 244150ms, event: clock, forward: 1h}
