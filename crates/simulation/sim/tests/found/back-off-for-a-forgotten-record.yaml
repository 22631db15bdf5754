# A pool backed off for a record that the same plan deleted.
seed: 64487
end: 300s
speed: {poll: 5s, call: 45ms, call_max: 473ms, restart: 3928ms}
providers:
  alpha: {appears: 2s, boots: 16s, stops: 1s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 45s, unready: 58s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 1, max: 4, template: {boot: 8s}}}}
timeline:
  - {at: 222443ms, event: kill, pool: k1}
  - {at: 129566ms, event: kill, pool: k1}
  - {at: 15212ms, event: never_join, workload: kubernetes, count: 1}
  - {at: 137899ms, event: never_join, workload: kubernetes, count: 1}
  - {at: 227099ms, event: restart, records: all, late_calls: true}
  - {at: 145260ms, event: clock, forward: 1h}
