# Each removal moved a pod into the headroom of one of two pools, which then launched the next node.
seed: 9502666
end: 300s
speed: {poll: 5s, call: 12ms, call_max: 741ms, restart: 1045ms}
providers:
  alpha: {appears: 0s, boots: 20s, stops: 9s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 41s, unready: 71s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true, budgets: {slow: {nodes: 1, within: 60s}}}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 4, template: {boot: 10s}, headroom: {count: 1, shape: {cpu: 500m}}}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 0, max: 3, template: {boot: 8s}, headroom: {count: 1, shape: {cpu: 500m}}}, any-kubernetes: {provider: alpha, min: 1, max: 4, template: {boot: 5s, allocatable: {ephemeral-storage: 8Gi, pods: 20}}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge, r6a.2xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}, {key: example.com/team, operator: Exists}]}}}
timeline:
  - {at: 97s, event: pods, app: app2, replicas: 6, requests: {cpu: 1000m, memory: 1Gi, pods: 1}, grace_period: 5s}
  - {at: 22977ms, event: clock, forward: 2min}
