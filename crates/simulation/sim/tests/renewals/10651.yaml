# Nodes reach `max_age` faster than they are renewed, so the cluster is never quiet while it has pods.
seed: 10651
end: 300s
speed: {poll: 5s, call: 9ms, call_max: 2118ms, restart: 5288ms}
providers:
  alpha: {appears: 0s, boots: 7s, stops: 2s, renames: false}
  beta: {appears: 1s, boots: 8s, stops: 2s, renames: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 18s, upscaling_speed: 5.0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: beta, resources: {CPU: 2, GPU: 1}, min: 0, max: 18, template: {boot: 8s}}, r2: {provider: alpha, resources: {CPU: 4}, min: 0, max: 24, template: {boot: 8s}}, r3: {provider: alpha, resources: {CPU: 2, GPU: 1}, min: 0, max: 30, template: {boot: 2s}}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 29s, unready: 51s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 24, template: {boot: 7s}, labels: {zone: b}, max_age: 496s}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 1, max: 12, template: {boot: 10s}, labels: {zone: a}, max_age: 494s}, k3: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.23, min: 0, max: 12, template: {boot: 1s}, labels: {zone: b}, max_age: 580s}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 1, max: 12, template: {boot: 1s}}}}
timeline:
  - {at: 274s, event: placement_group, strategy: SPREAD, count: 24, shape: {CPU: 2}, lasts: 92s}
  - {at: 94s, event: placement_group, strategy: STRICT_PACK, count: 24, shape: {CPU: 4}, lasts: 6s}
  - {at: 242s, event: request_resources, count: 18, shape: {CPU: 2, GPU: 1}, lasts: 36s}
  - {at: 129s, event: pods, app: app0, replicas: 24, requests: {cpu: 500m, memory: 1Gi, pods: 1}, spread: zone}
  - {at: 166s, event: pods, app: app1, replicas: 18, requests: {cpu: 1000m, memory: 1Gi, pods: 1}, min_available: 9, anti_affinity: kubernetes.io/hostname}
  - {at: 191s, event: pods, app: app2, replicas: 6, requests: {cpu: 500m, memory: 1Gi, pods: 1}, min_available: 3}
  - {at: 15s, event: query, workers: 3, lasts: 42s}
  - {at: 296s, event: query, workers: 9, lasts: 11s}
  - {at: 38s, event: query, workers: 1, lasts: 67s}
  - {at: 118s, event: query, workers: 4, lasts: 74s}
  - {at: 189s, event: query, workers: 8, lasts: 88s}
  - {at: 200047ms, event: refuse, pool: r1, error: quota, lasts: 57s}
  - {at: 54283ms, event: calls, call: terminate, fault: late, by: 7s, times: 2}
  - {at: 31024ms, event: calls, call: terminate, fault: failed, by: 6s, times: 4}
  - {at: 215060ms, event: outage, lasts: 22s}
  - {at: 60487ms, event: outage, lasts: 47s}
  - {at: 289471ms, event: outage, lasts: 2s}
  - {at: 268774ms, event: silence, workload: ray, lasts: 7s}
  - {at: 11042ms, event: outdate, pool: k1}
  - {at: 26561ms, event: outdate, pool: r3}
  - {at: 148088ms, event: outdate, pool: k2}
  - {at: 252192ms, event: restart, records: all, late_calls: true}
  - {at: 145682ms, event: restart, records: all, late_calls: true}
  - {at: 242805ms, event: restart, records: old, age: 96s, late_calls: true}
expect:
  reasons: [removed_expired]
