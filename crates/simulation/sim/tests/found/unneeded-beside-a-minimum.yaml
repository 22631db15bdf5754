# A launch for another pool's minimum put off the end of an unneeded machine by one plan.
seed: 1450
end: 300s
speed: {poll: 5s, call: 3ms, call_max: 1748ms, restart: 4946ms}
providers:
  alpha: {appears: 3s, boots: 2s, stops: 5s, renames: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 16s, upscaling_speed: 0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 4, GPU: 1}, min: 1, max: 4, template: {boot: 10s}}}}
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 23s, unready: 58s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 1, max: 4, template: {boot: 7s}}, k2: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 5, template: {boot: 6s}}, k3: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.43, min: 1, max: 3, template: {boot: 5s}}}}
timeline:
  - {at: 111754ms, event: calls, call: list, fault: partial, by: 18s, times: 1}
  - {at: 25271ms, event: kill, pool: k1}
  - {at: 100677ms, event: not_ready, percent: 100, lasts: 169s}
