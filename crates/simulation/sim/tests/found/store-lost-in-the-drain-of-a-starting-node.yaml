# A node that never came up had been drained when the store was lost, and was drained a second time.
seed: 7006054
end: 300s
speed: {poll: 5s, call: 37ms, call_max: 2209ms, restart: 4805ms}
providers:
  alpha: {appears: 2s, boots: 18s, stops: 2s, renames: false}
  beta: {appears: 1s, boots: 1s, stops: 4s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 47s, unready: 72s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, limits: {resources: {cpu: 10}}, pools: {k1: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 2, template: {boot: 4s}}, k2: {provider: beta, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 0, max: 3, template: {boot: 8s}}, any-kubernetes: {provider: alpha, min: 0, max: 3, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge, r6a.2xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}]}}}
timeline:
  - {at: 137s, event: pods, app: app1, replicas: 3, requests: {cpu: 500m, memory: 1Gi, pods: 1}}
  - {at: 147181ms, event: never_join, workload: kubernetes, count: 1}
  - {at: 299631ms, event: restart, records: nothing, late_calls: false}
  - {at: 218025ms, event: pause, lasts: 46s}
  - {at: 271614ms, event: pause, lasts: 53s}
