# A machine whose Node object was deleted was ended before the time of its spot notice.
seed: 7002280
end: 300s
speed: {poll: 5s, call: 23ms, call_max: 2311ms, restart: 1353ms}
providers:
  alpha: {appears: 2s, boots: 3s, stops: 6s, renames: false, groups: false, knows_nodes: true, sets_up: false}
  beta: {appears: 0s, boots: 1s, stops: 10s, renames: false, groups: false, knows_nodes: true, sets_up: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 25s, upscaling_speed: 5.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, limits: {per_hour: 2.00}, pools: {r1: {provider: alpha, resources: {CPU: 4}, min: 1, max: 3, template: {boot: 10s}, price: 0.19}, any-ray: {provider: beta, min: 0, max: 3, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}]}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 44s, unready: 58s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, limits: {per_hour: 1.00}, pools: {k1: {provider: beta, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 4, template: {boot: 10s}}, any-kubernetes: {provider: beta, min: 0, max: 5, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot]}]}}}
timeline:
  - {at: 168s, event: placement_group, strategy: STRICT_PACK, count: 4, shape: {CPU: 4}, lasts: 68s}
  - {at: 114s, event: pods, app: app0, replicas: 4, requests: {cpu: 250m, memory: 1Gi, pods: 1}, grace_period: 90s}
  - {at: 135s, event: pods, app: app1, replicas: 1, requests: {cpu: 900m, memory: 1Gi, pods: 1}, job: true, grace_period: 90s}
  - {at: 123235ms, event: outage, lasts: 21s}
  - {at: 156392ms, event: restart, records: nothing, late_calls: false}
  - {at: 122586ms, event: restart, records: old, age: 59s, late_calls: false}
  - {at: 82888ms, event: restart, records: all, late_calls: true}
  - {at: 65140ms, event: pause, lasts: 98s}
  - {at: 38s, event: pods, app: steps, replicas: 2, runs_once: true, requests: {cpu: 250m, memory: 1Gi, pods: 1}}
  - {at: 173s, event: delete_nodes, percent: 50, lasts: 42s}
  - {at: 140s, event: refuse, pool: any-kubernetes, labels: {karpenter.sh/capacity-type: spot}, error: quota, lasts: 107s}
  - {at: 178s, event: reclaim, pool: any-kubernetes, labels: {karpenter.sh/capacity-type: spot}, notice: 60s}
  - {at: 74s, event: pods, app: choosy, requests: {cpu: 700m, memory: 1Gi, pods: 1}, node_selector: {karpenter.k8s.aws/instance-cpu: "4"}, replicas: 1}
