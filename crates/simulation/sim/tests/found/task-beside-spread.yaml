# A SPREAD group took a piece of the machine that was starting for a task, so the next plan launched another.
seed: 9901723
end: 300s
speed: {poll: 5s, call: 50ms, call_max: 2004ms, restart: 3415ms}
providers:
  alpha: {appears: 3s, boots: 13s, stops: 2s, renames: true, groups: true, knows_nodes: true, sets_up: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 9s, upscaling_speed: 0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 1, GPU: 1}, min: 0, max: 5, template: {boot: 5s}}, r2: {provider: alpha, resources: {CPU: 4}, min: 0, max: 5, template: {boot: 5s}}, r3: {provider: alpha, resources: {CPU: 4}, min: 0, max: 3, template: {boot: 9s}, schedule: {peak: {min: 2, from: "13:49", lasts: 2min}}}, any-ray: {provider: alpha, min: 2, max: 4, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}]}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 29s, unready: 51s, delay_after_add: 20s, delay_after_failure: 30s, move_cost: 1s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 1, max: 5, template: {boot: 5s}, labels: {zone: b}}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 1, max: 3, template: {boot: 7s}, labels: {zone: a}, schedule: {peak: {min: 2, from: "13:48", lasts: 2min}}}, any-kubernetes: {provider: alpha, min: 2, max: 2, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot]}, {key: example.com/team, operator: Exists}]}}}
timeline:
  - {at: 188s, event: placement_group, strategy: SPREAD, count: 3, shape: {CPU: 1}, lasts: 42s}
  - {at: 238s, event: tasks, count: 1, shape: {CPU: 4}, lasts: 60s}
  - {at: 156822ms, event: never_join, workload: ray, count: 2}
  - {at: 145424ms, event: remove_pool, pool: r3}
  - {at: 124s, event: kill, pool: any-ray}
  - {at: 152s, event: reclaim, pool: any-ray, labels: {karpenter.sh/capacity-type: spot}, whole_market: true, notice: 60s}
  - {at: 18s, event: mistake, workload: ray, kind: copied_store, lasts: 191s}
