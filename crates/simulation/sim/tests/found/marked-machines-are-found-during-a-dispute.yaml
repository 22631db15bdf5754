# A restored store finds machines with its own mark while it observes another cluster.
seed: 7000767
end: 300s
speed: {poll: 5s, call: 41ms, call_max: 1851ms, restart: 4940ms}
providers:
  alpha: {appears: 1s, boots: 1s, stops: 6s, renames: true, groups: true, knows_nodes: false, sets_up: false}
  beta: {appears: 1s, boots: 2s, stops: 9s, renames: false, groups: true, knows_nodes: false, sets_up: false}
workloads:
  kubernetes: {kind: kubernetes, buy_for_preferences: true, scale_down: {unneeded: 26s, unready: 70s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 4, template: {boot: 9s}, labels: {zone: b}}, k2: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 5, template: {boot: 2s}, labels: {zone: a}}, k3: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.23, min: 0, max: 5, template: {boot: 1s}, labels: {zone: b}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 0, max: 2, template: {boot: 6s}}}}
timeline:
  - {at: 22s, event: pods, app: app2, replicas: 1, requests: {cpu: 500m, memory: 1Gi, pods: 1}, job: true, anti_affinity: kubernetes.io/hostname, grace_period: 5s}
  - {at: 137127ms, event: restart, records: old, age: 107s, late_calls: false}
  - {at: 52674ms, event: restart, records: old, age: 72s, late_calls: false}
  - {at: 87s, event: apply, manifests: [{apiVersion: apps/v1, kind: Deployment, metadata: {name: app-2, namespace: default}, spec: {replicas: 2, selector: {matchLabels: {app: app-2}}, template: {metadata: {labels: {app: app-2}}, spec: {affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{labelSelector: {matchLabels: {app: app-2}}, topologyKey: zone}]}, podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{labelSelector: {matchLabels: {app: app-2}}, topologyKey: kubernetes.io/hostname}]}}, containers: [{image: none, name: main, resources: {requests: {cpu: 500m, memory: 256Mi}}}]}}}}]}
  - {at: 146s, event: mistake, workload: polars, kind: copied_store, lasts: 186s}
