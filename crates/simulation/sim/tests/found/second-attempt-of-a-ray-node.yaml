# A busy Ray node of another launch attempt inherited a termination.
seed: 21931
end: 300s
speed: {poll: 5s, call: 12ms, call_max: 1111ms, restart: 4498ms}
providers:
  alpha: {appears: 3s, boots: 2s, stops: 8s, renames: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 36s, upscaling_speed: 0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 2}, min: 0, max: 3, template: {boot: 7s}}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 55s, unready: 66s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 5, template: {boot: 8s}}, k2: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.42, min: 0, max: 4, template: {boot: 5s}}}}
timeline:
  - {at: 33s, event: placement_group, strategy: SPREAD, count: 1, shape: {CPU: 2}, lasts: 34s}
  - {at: 110s, event: tasks, count: 3, shape: {CPU: 2}, lasts: 118s}
  - {at: 5230ms, event: calls, call: launch, fault: late, by: 36s, times: 2}
  - {at: 94455ms, event: calls, call: list, fault: partial, by: 21s, times: 2}
  - {at: 15792ms, event: calls, call: list, fault: failed, by: 25s, times: 2}
  - {at: 106681ms, event: calls, call: list, fault: partial, by: 7s, times: 3}
  - {at: 37802ms, event: bounds, pool: k2, min: 1, max: 4}
