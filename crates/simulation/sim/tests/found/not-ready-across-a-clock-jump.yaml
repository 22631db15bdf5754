# After a clock jump and a restart, a node seemed to have been NotReady for long enough.
seed: 45144
end: 300s
speed: {poll: 5s, call: 8ms, call_max: 1147ms, restart: 1279ms}
providers:
  alpha: {appears: 1s, boots: 3s, stops: 6s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 44s, unready: 76s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 1, max: 4, template: {boot: 7s}}}}
timeline:
  - {at: 70s, event: pods, app: app2, replicas: 4, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 10s, event: pods, app: app2, replicas: 4, requests: {cpu: 1800m, memory: 1Gi, pods: 1}}
  - {at: 67411ms, event: not_ready, percent: 1, lasts: 93s}
  - {at: 113537ms, event: restart, records: all, late_calls: true}
  - {at: 107992ms, event: clock, forward: 2min}
