# A starting node that nothing needed was not withdrawn by a plan that launched another, but by the next.
seed: 9901440
end: 300s
speed: {poll: 5s, call: 9ms, call_max: 585ms, restart: 884ms}
providers:
  alpha: {appears: 3s, boots: 7s, stops: 6s, renames: false, groups: false, knows_nodes: true, sets_up: true}
  beta: {appears: 1s, boots: 0s, stops: 8s, renames: false, groups: false, knows_nodes: false, sets_up: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 28s, unready: 49s, delay_after_add: 20s, delay_after_failure: 30s, move_cost: 4s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, limits: {per_hour: 2.25}, pools: {k1: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 4, template: {boot: 7s}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 4, template: {boot: 9s}}, k3: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.43, min: 1, max: 2, template: {boot: 4s}}, any-kubernetes: {provider: beta, min: 0, max: 4, template: {boot: 5s, allocatable: {ephemeral-storage: 8Gi, pods: 20}}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge, r6a.2xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}, {key: example.com/team, operator: Exists}]}}}
timeline:
  - {at: 9142ms, event: not_ready, percent: 100, lasts: 157s}
  - {at: 46576ms, event: store, fault: locked, lasts: 16s}
  - {at: 52549ms, event: clock, back: 1h}
  - {at: 113s, event: pods, app: choosy, requests: {cpu: 700m, memory: 1Gi, pods: 1}, node_selector: {karpenter.sh/capacity-type: spot}, replicas: 5}
  - {at: 45s, event: suspend, pool: k3, lasts: 102s}
