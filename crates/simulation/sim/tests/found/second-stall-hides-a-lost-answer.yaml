# A reload split a pause in two. The second stall hid the first, which had held up the answer to a request.
seed: 7006625
end: 300s
speed: {poll: 5s, call: 17ms, call_max: 1883ms, restart: 2272ms}
providers:
  alpha: {appears: 3s, boots: 1s, stops: 8s, renames: true}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 49s, unready: 76s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: true, drain: {timeout: 30s}, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 4, template: {boot: 9s}}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 0, max: 2, template: {boot: 5s}}, k3: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.43, min: 0, max: 5, template: {boot: 8s}, offerings: {a: {}, b: {labels: {zone: c}, price: 0.41, max: 4}}}, any-kubernetes: {provider: alpha, min: 0, max: 5, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [spot, on-demand]}]}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 4, template: {boot: 7s}}, p2: {provider: alpha, min: 0, max: 5, template: {boot: 5s}}, any-polars: {provider: alpha, min: 1, max: 4, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}]}}}
timeline:
  - {at: 109s, event: query, workers: 7, lasts: 72s}
  - {at: 90s, event: query, workers: 5, lasts: 17s}
  - {at: 110305ms, event: pause, lasts: 63s}
  - {at: 154s, event: outdate, pool: k3/a}
