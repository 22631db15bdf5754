# The clock was set forward by 5 s, which Ostler cannot notice. It then gave a node up a second before its time.
seed: 9700193
end: 300s
speed: {poll: 5s, call: 40ms, call_max: 380ms, restart: 1183ms}
providers:
  alpha: {appears: 2s, boots: 5s, stops: 5s, renames: true, may_omit_machines: true}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 27s, unready: 74s, delay_after_add: 20s, delay_after_failure: 30s, move_cost: 4s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, limits: {per_hour: 2.25}, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 1, max: 4, template: {boot: 4s}, headroom: {count: 1, shape: {cpu: 500m}}}, k2: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 4, template: {boot: 6s}, headroom: {count: 1, shape: {cpu: 500m}}}}}
timeline:
  - {at: 130s, event: pods, app: app1, replicas: 5, requests: {cpu: 900m, memory: 1Gi, pods: 1}, grace_period: 5s}
  - {at: 153218ms, event: not_ready, percent: 1, lasts: 117s}
  - {at: 180229ms, event: clock, forward: 5s}
