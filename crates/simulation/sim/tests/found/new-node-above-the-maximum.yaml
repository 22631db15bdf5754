# Each plan picked another node to bring the pool down to its maximum.
seed: 1876
end: 300s
speed: {poll: 5s, call: 1ms, call_max: 290ms, restart: 1459ms}
providers:
  alpha: {appears: 2s, boots: 19s, stops: 6s, renames: true}
  beta: {appears: 2s, boots: 13s, stops: 10s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 54s, unready: 40s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: beta, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 4, template: {boot: 8s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 4, template: {boot: 8s}}, p2: {provider: beta, min: 0, max: 2, template: {boot: 4s}}}}
timeline:
  - {at: 33s, event: query, workers: 4, lasts: 106s}
  - {at: 13985ms, event: calls, call: launch, fault: late, by: 29s, times: 4}
  - {at: 19188ms, event: bounds, pool: k1, min: 1, max: 1}
