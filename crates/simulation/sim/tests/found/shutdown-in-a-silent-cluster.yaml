# A shutdown ended the machines of another cluster while its API server did not answer.
seed: 7000820
end: 300s
speed: {poll: 5s, call: 43ms, call_max: 1429ms, restart: 4852ms}
providers:
  alpha: {appears: 3s, boots: 20s, stops: 1s, renames: false, groups: false, knows_nodes: false, sets_up: false}
  beta: {appears: 1s, boots: 19s, stops: 8s, renames: false, groups: false, knows_nodes: false, sets_up: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 37s, unready: 55s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 5, template: {boot: 10s}}, k2: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 2, template: {boot: 7s}, offerings: {a: {}, b: {labels: {zone: c}, price: 0.24, max: 1}}}, k3: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.13, min: 0, max: 3, template: {boot: 2s}, offerings: {a: {}, b: {labels: {zone: c}, price: 0.28, max: 3}}}}}
timeline:
  - {at: 92967ms, event: silence, workload: kubernetes, lasts: 17s}
  - {at: 91s, event: mistake, workload: kubernetes, kind: down_elsewhere, lasts: 32s}
