# A node that could not be drained yet took the room of one that could.
seed: 3386
end: 300s
speed: {poll: 5s, call: 49ms, call_max: 371ms, restart: 557ms}
providers:
  beta: {appears: 3s, boots: 18s, stops: 5s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 51s, unready: 49s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 4, template: {boot: 7s}}, k2: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 5, template: {boot: 2s}}, k3: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.13, min: 0, max: 4, template: {boot: 10s}}}}
timeline:
  - {at: 27s, event: pods, app: app0, replicas: 6, requests: {cpu: 2000m, memory: 1Gi, pods: 1}}
  - {at: 113s, event: pods, app: app0, replicas: 5, requests: {cpu: 250m, memory: 1Gi, pods: 1}, min_available: 2}
  - {at: 149566ms, event: not_ready, percent: 50, lasts: 101s}
  - {at: 60078ms, event: not_ready, percent: 1, lasts: 115s}
  - {at: 235680ms, event: remove_pool, pool: k1, rename: new-k1}
