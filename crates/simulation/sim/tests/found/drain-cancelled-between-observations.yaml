# A drain began and was cancelled between two observations, and its node counted as leaving for five minutes.
seed: 21399
end: 300s
speed: {poll: 5s, call: 2ms, call_max: 558ms, restart: 1209ms}
providers:
  alpha: {appears: 2s, boots: 5s, stops: 6s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 26s, unready: 42s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 1, max: 3, template: {boot: 2s}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 4, template: {boot: 8s}}, k3: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.43, min: 0, max: 2, template: {boot: 1s}}}}
timeline:
  - {at: 141s, event: pods, app: app0, replicas: 5, requests: {cpu: 3600m, memory: 1Gi, pods: 1}}
  - {at: 272s, event: pods, app: app1, replicas: 6, requests: {cpu: 900m, memory: 1Gi, pods: 1}, min_available: 3, job: true}
  - {at: 41s, event: pods, app: app2, replicas: 2, requests: {cpu: 1000m, memory: 1Gi, pods: 1}, job: true}
  - {at: 207s, event: pods, app: app0, replicas: 1, requests: {cpu: 900m, memory: 1Gi, pods: 1}}
  - {at: 63s, event: pods, app: app1, replicas: 4, requests: {cpu: 2000m, memory: 1Gi, pods: 1}}
  - {at: 222s, event: pods, app: app2, replicas: 1, requests: {cpu: 2000m, memory: 1Gi, pods: 1}}
  - {at: 33144ms, event: refuse, pool: k2, error: out_of_capacity, lasts: 59s}
  - {at: 8509ms, event: silence, workload: kubernetes, lasts: 20s}
  - {at: 106241ms, event: clock, forward: 2min}
  - {at: 29825ms, event: clock, back: 2min}
