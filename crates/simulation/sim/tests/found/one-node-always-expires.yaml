# The ages of four nodes are spread evenly, so one of them is always being renewed.
seed: 9901206
end: 300s
speed: {poll: 5s, call: 20ms, call_max: 367ms, restart: 973ms}
providers:
  alpha: {appears: 2s, boots: 3s, stops: 4s, renames: false, may_omit_machines: true}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 27s, unready: 52s, delay_after_add: 20s, delay_after_failure: 30s, move_cost: 2s, consolidate: true}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 4, template: {boot: 5s}, max_age: 410s, schedule: {peak: {min: 2, from: "13:49", lasts: 2min}}}}}
timeline:
  - {at: 58s, event: pods, app: app0, replicas: 4, requests: {cpu: 250m, memory: 1Gi, pods: 1}}
  - {at: 173s, event: pods, app: app1, replicas: 1, requests: {cpu: 500m, memory: 1Gi, pods: 1}}
  - {at: 151s, event: pods, app: app2, replicas: 4, requests: {cpu: 250m, memory: 1Gi, pods: 1}}
  - {at: 22s, event: pods, app: app0, replicas: 4, requests: {cpu: 900m, memory: 1Gi, pods: 1}}
  - {at: 149403ms, event: calls, call: list, fault: slow, by: 20s, times: 4}
  - {at: 103742ms, event: calls, call: list, fault: partial, by: 32s, times: 4}
  - {at: 183020ms, event: outage, lasts: 59s}
  - {at: 121077ms, event: outdate, pool: k1}
  - {at: 76s, event: pods, app: stuck, replicas: 2, requests: {cpu: 250m, memory: 1Gi, pods: 1}, grace_period: 10s, stuck: true, min_available: 1, startup: 20s}
  - {at: 83s, event: bounds, pool: k1, min: 0, max: 0}
  - {at: 173s, event: bounds, pool: k1, min: 0, max: 4}
