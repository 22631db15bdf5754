# A node of the minimum kept making way for a pod that no offering takes.
seed: 7002191
end: 300s
speed: {poll: 5s, call: 38ms, call_max: 574ms, restart: 3595ms}
providers:
  alpha: {appears: 1s, boots: 6s, stops: 2s, renames: false, groups: false, knows_nodes: true, sets_up: true}
  beta: {appears: 2s, boots: 19s, stops: 10s, renames: false, groups: false, knows_nodes: false, sets_up: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 38s, unready: 58s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 1, max: 5, template: {boot: 8s}, labels: {zone: b}}, k2: {provider: beta, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 1, max: 3, template: {boot: 1s}, labels: {zone: a}}, any-kubernetes: {provider: beta, min: 2, max: 2, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge, r6a.2xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}]}}}
timeline:
  - {at: 107s, event: pods, app: app0, replicas: 3, requests: {cpu: 1800m, memory: 1Gi, pods: 1}, node_selector: {zone: a}}
  - {at: 117s, event: pods, app: app1, replicas: 6, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 18s, event: pods, app: app1, replicas: 0, requests: {cpu: 3600m, memory: 1Gi, pods: 1}, spread: zone}
