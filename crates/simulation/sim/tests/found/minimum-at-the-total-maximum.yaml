# The check of the minimums expected busy nodes to make room.
seed: 5933
end: 300s
speed: {poll: 5s, call: 37ms, call_max: 252ms, restart: 2460ms}
providers:
  alpha: {appears: 1s, boots: 9s, stops: 10s, renames: false}
  beta: {appears: 3s, boots: 13s, stops: 0s, renames: false}
workloads:
  ray: {kind: ray, policy: {max_workers: 4, idle_timeout: 30s, upscaling_speed: 0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 2}, min: 0, max: 4, template: {boot: 9s}}, r2: {provider: beta, resources: {CPU: 2}, min: 0, max: 3, template: {boot: 9s}}, r3: {provider: alpha, resources: {CPU: 2, GPU: 1}, min: 0, max: 4, template: {boot: 5s}}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 24s, unready: 80s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 3, template: {boot: 6s}}, k2: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 4, template: {boot: 9s}}, k3: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.13, min: 0, max: 2, template: {boot: 2s}}}}
timeline:
  - {at: 145s, event: tasks, count: 4, shape: {CPU: 2}, lasts: 78s}
  - {at: 63s, event: tasks, count: 2, shape: {CPU: 2}, lasts: 93s}
  - {at: 131s, event: tasks, count: 2, shape: {CPU: 2}, lasts: 115s}
  - {at: 159s, event: pods, app: app1, replicas: 6, requests: {cpu: 1800m, memory: 1Gi, pods: 1}}
  - {at: 165877ms, event: outage, lasts: 60s}
  - {at: 211534ms, event: replace_head, down: 4s, nodes: never, after: 0s}
  - {at: 10849ms, event: bad_records, workload: ray, lasts: 59s}
  - {at: 82404ms, event: bounds, pool: r2, min: 1, max: 4}
  - {at: 31243ms, event: restart, records: all, late_calls: false}
