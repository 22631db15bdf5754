# A pod whose topology key no node has must not use up the trials that other pods need.
seed: 9601950
end: 300s
speed: {poll: 5s, call: 15ms, call_max: 824ms, restart: 187ms}
providers:
  alpha: {appears: 3s, boots: 17s, stops: 0s, renames: true, groups: true, knows_nodes: false, sets_up: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 32s, unready: 58s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true, budgets: {few: {nodes: 1}}}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 5, template: {boot: 6s}, schedule: {peak: {min: 2, from: "13:48", lasts: 2min}}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 4, template: {boot: 3s}, schedule: {peak: {min: 2, from: "13:47", lasts: 2min}}}, any-kubernetes: {provider: alpha, min: 2, max: 4, template: {boot: 5s, allocatable: {ephemeral-storage: 8Gi, pods: 20}}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}, {key: example.com/team, operator: Exists}]}}}
timeline:
  - {at: 158s, event: pods, app: app0, replicas: 6, requests: {cpu: 3600m, memory: 1Gi, pods: 1}, job: true}
  - {at: 69s, event: odd_nodes, pool: any-kubernetes, count: 2, taints: ["example.com/new:NoSchedule"]}
  - {at: 124s, event: pods, app: choosy, requests: {cpu: 700m, memory: 1Gi, pods: 1}, node_selector: {karpenter.k8s.aws/instance-family: c5a}, replicas: 2}
  - {at: 31s, event: apply, manifests: [{apiVersion: apps/v1, kind: Deployment, metadata: {name: app-2, namespace: default}, spec: {replicas: 3, selector: {matchLabels: {app: app-2}}, template: {metadata: {labels: {app: app-2}}, spec: {containers: [{image: none, name: main, resources: {requests: {cpu: 100m, memory: 256Mi}}}], topologySpreadConstraints: [{labelSelector: {matchLabels: {app: app-2}}, maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}]}}}}]}
