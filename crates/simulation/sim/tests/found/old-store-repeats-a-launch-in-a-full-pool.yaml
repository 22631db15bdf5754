# A store from a backup repeated a launch, although the machines that it found had filled the pool.
seed: 7006771
end: 300s
speed: {poll: 5s, call: 44ms, call_max: 901ms, restart: 2536ms}
providers:
  alpha: {appears: 0s, boots: 5s, stops: 6s, renames: false, groups: false, knows_nodes: true, sets_up: true}
  beta: {appears: 2s, boots: 15s, stops: 6s, renames: false, groups: false, knows_nodes: false, sets_up: true}
workloads:
  ray: {kind: ray, policy: {max_workers: 7, idle_timeout: 30s, upscaling_speed: 1.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: beta, resources: {CPU: 1, GPU: 1}, min: 0, max: 3, template: {boot: 9s}}, any-ray: {provider: alpha, min: 0, max: 5, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}]}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 22s, unready: 67s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 5, template: {boot: 5s}, schedule: {peak: {min: 2, from: "13:49", lasts: 2min}}}, k2: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 4, template: {boot: 6s}, schedule: {peak: {min: 2, from: "13:47", lasts: 2min}}}, k3: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.13, min: 0, max: 2, template: {boot: 4s}}, any-kubernetes: {provider: beta, min: 2, max: 6, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}]}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 4, template: {boot: 9s}, schedule: {peak: {min: 2, from: "13:48", lasts: 2min}}}, p2: {provider: alpha, min: 0, max: 5, template: {boot: 6s}, schedule: {peak: {min: 2, from: "13:49", lasts: 2min}}}, any-polars: {provider: alpha, min: 0, max: 2, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot]}]}}}
timeline:
  - {at: 89s, event: tasks, count: 3, shape: {CPU: 1}, lasts: 34s}
  - {at: 91s, event: pods, app: app2, replicas: 6, requests: {cpu: 250m, memory: 1Gi, pods: 1}}
  - {at: 42301ms, event: bounds, pool: k3, min: 0, max: 4}
  - {at: 187498ms, event: restart, records: old, age: 42s, late_calls: false}
  - {at: 146660ms, event: clock, back: 1h}
  - {at: 83s, event: not_ready, percent: 100, lasts: 106s}
  - {at: 9s, event: pods, app: choosy, requests: {cpu: 700m, memory: 1Gi, pods: 1}, node_selector: {karpenter.k8s.aws/instance-cpu: "4"}, replicas: 2}
  - {at: 25s, event: mistake, workload: polars, kind: wrong_account, lasts: 141s}
