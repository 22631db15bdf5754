# A replaced node was drained while its replacement was still starting.
seed: 1157
end: 300s
speed: {poll: 5s, call: 1ms, call_max: 348ms, restart: 1847ms}
providers:
  alpha: {appears: 0s, boots: 20s, stops: 8s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 55s, unready: 77s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 4, template: {boot: 2s}}, k2: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 3, template: {boot: 3s}}, k3: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.43, min: 0, max: 5, template: {boot: 3s}}}}
timeline:
  - {at: 113s, event: pods, app: app0, replicas: 5, requests: {cpu: 1800m, memory: 1Gi, pods: 1}, job: true}
  - {at: 198s, event: pods, app: app1, replicas: 6, requests: {cpu: 250m, memory: 1Gi, pods: 1}, min_available: 3}
  - {at: 174s, event: pods, app: app2, replicas: 4, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 71s, event: pods, app: app0, replicas: 5, requests: {cpu: 250m, memory: 1Gi, pods: 1}}
  - {at: 205s, event: pods, app: app1, replicas: 1, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 288486ms, event: kill, pool: k1}
