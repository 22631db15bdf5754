# A node recovers and gets pods while its refused termination waits for the next attempt.
seed: 9602726
end: 300s
speed: {poll: 5s, call: 17ms, call_max: 1974ms, restart: 4507ms}
providers:
  alpha: {appears: 1s, boots: 2s, stops: 2s, renames: false, groups: false, knows_nodes: true, sets_up: true}
  beta: {appears: 0s, boots: 16s, stops: 8s, renames: true, groups: false, knows_nodes: false, sets_up: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 20s, unready: 55s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 2, template: {boot: 4s}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 4, template: {boot: 7s}}, k3: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.13, min: 0, max: 5, template: {boot: 2s}}, any-kubernetes: {provider: alpha, min: 0, max: 5, template: {boot: 5s, allocatable: {ephemeral-storage: 8Gi, pods: 20}}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}, {key: example.com/team, operator: Exists}]}}}
timeline:
  - {at: 160139ms, event: not_ready, percent: 100, lasts: 160s}
  - {at: 50617ms, event: not_ready, percent: 1, lasts: 134s}
  - {at: 9s, event: pods, app: tolerant, replicas: 2, requests: {cpu: 250m, memory: 1Gi, pods: 1}, tolerates_all: true, min_available: 1, startup: 0s}
  - {at: 60s, event: pods, app: tolerant, replicas: 3, requests: {cpu: 250m, memory: 1Gi, pods: 1}, tolerates_all: true, min_available: 1, startup: 0s}
  - {at: 113s, event: mistake, workload: kubernetes, kind: cannot_shrink, lasts: 189s}
