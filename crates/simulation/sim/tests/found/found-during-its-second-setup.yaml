# A found machine was terminated for the dead node of its first setup, while the second one started another.
seed: 103443
end: 300s
speed: {poll: 5s, call: 49ms, call_max: 772ms, restart: 1767ms}
providers:
  alpha: {appears: 0s, boots: 8s, stops: 3s, renames: false, groups: false, knows_nodes: true, sets_up: true}
  beta: {appears: 2s, boots: 5s, stops: 3s, renames: true, groups: false, knows_nodes: true, sets_up: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 7s, upscaling_speed: 0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, limits: {resources: {CPU: 12}}, pools: {r1: {provider: alpha, resources: {CPU: 4}, min: 1, max: 2, template: {boot: 9s}, price: 0.30}, r2: {provider: alpha, resources: {CPU: 2, GPU: 1}, min: 1, max: 2, template: {boot: 8s}, price: 0.14}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 21s, unready: 43s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, limits: {resources: {cpu: 7}}, pools: {k1: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 1, max: 4, template: {boot: 8s}, labels: {zone: b}}}}
timeline:
  - {at: 32s, event: tasks, count: 4, shape: {CPU: 3}, lasts: 107s}
  - {at: 48771ms, event: replace_head, down: 7s, nodes: same, after: 3s}
  - {at: 184933ms, event: replace_head, down: 5s, nodes: never, after: 6s}
  - {at: 210680ms, event: replace_head, down: 2s, nodes: new, after: 2s}
  - {at: 103978ms, event: outdate, pool: k1}
  - {at: 26910ms, event: restart, records: nothing, late_calls: false}
  - {at: 226415ms, event: restart, records: nothing, late_calls: true}
  - {at: 55s, event: mistake, workload: kubernetes, kind: wrong_account, lasts: 68s}
