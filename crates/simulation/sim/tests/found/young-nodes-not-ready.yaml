# A young node with pods did not count toward too many NotReady nodes.
seed: 1299
end: 300s
speed: {poll: 5s, call: 33ms, call_max: 813ms, restart: 305ms}
providers:
  alpha: {appears: 3s, boots: 3s, stops: 1s, renames: false}
  beta: {appears: 3s, boots: 4s, stops: 0s, renames: true}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 48s, unready: 51s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 3, template: {boot: 8s}}, k2: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 1, max: 5, template: {boot: 3s}}, k3: {provider: beta, resources: {cpu: 2, memory: 16Gi}, price: 0.23, min: 0, max: 4, template: {boot: 8s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 0, max: 4, template: {boot: 2s}}, p2: {provider: beta, min: 0, max: 2, template: {boot: 6s}}, p3: {provider: beta, min: 0, max: 5, template: {boot: 3s}}}}
timeline:
  - {at: 112s, event: pods, app: app2, replicas: 4, requests: {cpu: 500m, memory: 1Gi, pods: 1}, min_available: 2}
  - {at: 211193ms, event: not_ready, percent: 100, lasts: 163s}
  - {at: 53459ms, event: pause, lasts: 116s}
