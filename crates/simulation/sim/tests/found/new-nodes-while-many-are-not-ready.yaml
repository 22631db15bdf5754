# New nodes were terminated although too many nodes were not ready.
seed: 20933
end: 300s
speed: {poll: 5s, call: 44ms, call_max: 1229ms, restart: 2181ms}
providers:
  alpha: {appears: 3s, boots: 16s, stops: 10s, renames: false}
  beta: {appears: 1s, boots: 1s, stops: 8s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 60s, unready: 44s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 4, template: {boot: 3s}}, k2: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 5, template: {boot: 5s}}, k3: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.43, min: 0, max: 5, template: {boot: 5s}}}}
timeline:
  - {at: 54s, event: pods, app: app0, replicas: 6, requests: {cpu: 2000m, memory: 1Gi, pods: 1}, job: true}
  - {at: 203s, event: pods, app: app1, replicas: 4, requests: {cpu: 2000m, memory: 1Gi, pods: 1}}
  - {at: 180s, event: pods, app: app2, replicas: 2, requests: {cpu: 900m, memory: 1Gi, pods: 1}, job: true}
  - {at: 185s, event: pods, app: app0, replicas: 4, requests: {cpu: 900m, memory: 1Gi, pods: 1}}
  - {at: 197363ms, event: outage, lasts: 42s}
  - {at: 190702ms, event: not_ready, percent: 100, lasts: 131s}
