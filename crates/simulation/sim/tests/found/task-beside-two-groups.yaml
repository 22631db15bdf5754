# Placement groups took a piece of the machine that was starting for a task, so the next plan launched another.
seed: 9901723
end: 300s
speed: {poll: 5s, call: 50ms, call_max: 2004ms, restart: 3415ms}
providers:
  alpha: {appears: 3s, boots: 13s, stops: 2s, renames: true, groups: true, knows_nodes: true, sets_up: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 9s, upscaling_speed: 0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 1, GPU: 1}, min: 0, max: 5, template: {boot: 5s}}, r2: {provider: alpha, resources: {CPU: 4}, min: 0, max: 5, template: {boot: 5s}}, r3: {provider: alpha, resources: {CPU: 4}, min: 0, max: 3, template: {boot: 9s}, schedule: {peak: {min: 2, from: "13:49", lasts: 2min}}}, any-ray: {provider: alpha, min: 2, max: 4, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}]}}}
timeline:
  - {at: 188s, event: placement_group, strategy: SPREAD, count: 3, shape: {CPU: 1}, lasts: 42s}
  - {at: 238s, event: tasks, count: 1, shape: {CPU: 4}, lasts: 60s}
  - {at: 158s, event: placement_group, strategy: PACK, count: 1, shape: {CPU: 1}, lasts: 28s}
  - {at: 156822ms, event: never_join, workload: ray, count: 2}
  - {at: 145424ms, event: remove_pool, pool: r3}
  - {at: 126s, event: refuse, pool: any-ray, labels: {node.kubernetes.io/instance-type: c6a.large}, lasts: 16s}
  - {at: 37s, event: reclaim, pool: any-ray, labels: {karpenter.sh/capacity-type: spot}, notice: 60s}
  - {at: 124s, event: kill, pool: any-ray}
  - {at: 18s, event: mistake, workload: ray, kind: copied_store, lasts: 191s}
