# A repeated setup stopped the node of the first, and the machine was terminated for that.
seed: 632
end: 300s
speed: {poll: 5s, call: 42ms, call_max: 965ms, restart: 2789ms}
providers:
  alpha: {appears: 2s, boots: 0s, stops: 5s, renames: false, groups: false, knows_nodes: true, sets_up: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 22s, upscaling_speed: 5.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 4}, min: 0, max: 2, template: {boot: 7s}}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 22s, unready: 54s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true, budgets: {few: {nodes: 1}}}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 5, template: {boot: 4s}, schedule: {peak: {min: 2, from: "13:49", lasts: 2min}}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 5, template: {boot: 1s}}, p2: {provider: alpha, min: 0, max: 5, template: {boot: 8s}, schedule: {peak: {min: 2, from: "13:48", lasts: 2min}}}}}
timeline:
  - {at: 109s, event: placement_group, strategy: PACK, count: 4, shape: {CPU: 1}, lasts: 46s}
  - {at: 177s, event: placement_group, strategy: STRICT_PACK, count: 1, shape: {CPU: 3}, lasts: 18s}
  - {at: 70s, event: pods, app: app1, replicas: 2, requests: {cpu: 250m, memory: 1Gi, pods: 1}}
  - {at: 37s, event: query, workers: 6, lasts: 26s}
  - {at: 82942ms, event: refuse, pool: r1, error: out_of_capacity, lasts: 44s}
  - {at: 48996ms, event: kill, pool: p1}
  - {at: 206918ms, event: kill, pool: k1}
  - {at: 245805ms, event: replace_head, down: 1s, nodes: new, after: 6s}
  - {at: 206051ms, event: replace_head, down: 9s, nodes: never, after: 4s}
  - {at: 112379ms, event: replace_head, down: 1s, nodes: same, after: 5s}
  - {at: 231000ms, event: outdate, pool: p1}
  - {at: 238736ms, event: restart, records: old, age: 101s, late_calls: true}
  - {at: 24543ms, event: restart, records: old, age: 55s, late_calls: true}
  - {at: 260104ms, event: restart, records: all, late_calls: false}
  - {at: 14s, event: mistake, workload: polars, kind: cannot_shrink, lasts: 21s}
