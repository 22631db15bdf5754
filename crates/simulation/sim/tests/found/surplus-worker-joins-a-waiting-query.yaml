# A worker was ended as surplus just as a waiting query began on it.
seed: 7006625
end: 300s
speed: {poll: 5s, call: 17ms, call_max: 1883ms, restart: 2272ms}
providers:
  alpha: {appears: 3s, boots: 1s, stops: 8s, renames: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 25s, upscaling_speed: 1.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 1}, min: 1, max: 4, template: {boot: 1s}}, r2: {provider: alpha, resources: {CPU: 1}, min: 0, max: 2, template: {boot: 4s}}, r3: {provider: alpha, resources: {CPU: 1}, min: 0, max: 3, template: {boot: 5s}}, any-ray: {provider: alpha, min: 1, max: 5, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large]}, {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}]}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 4, template: {boot: 7s}}, p2: {provider: alpha, min: 0, max: 5, template: {boot: 5s}}, any-polars: {provider: alpha, min: 1, max: 4, template: {boot: 5s}, requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, c5a.large, m6a.large, c6a.xlarge]}, {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}]}}}
timeline:
  - {at: 109s, event: query, workers: 7, lasts: 72s}
  - {at: 90s, event: query, workers: 5, lasts: 17s}
  - {at: 46713ms, event: calls, call: launch, fault: lost, by: 10s, times: 1}
  - {at: 83402ms, event: silence, workload: ray, lasts: 57s}
  - {at: 110305ms, event: pause, lasts: 63s}
