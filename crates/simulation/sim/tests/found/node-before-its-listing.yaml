# Nodes that joined before their machines were renamed counted twice, and were replaced forever.
seed: 1516
end: 300s
speed: {poll: 5s, call: 32ms, call_max: 82ms, restart: 1128ms}
providers:
  alpha: {appears: 0s, boots: 16s, stops: 4s, renames: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 39s, upscaling_speed: 0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 4}, min: 0, max: 3, template: {boot: 3s}}, r2: {provider: alpha, resources: {CPU: 1}, min: 0, max: 4, template: {boot: 4s}}, r3: {provider: alpha, resources: {CPU: 4}, min: 0, max: 2, template: {boot: 2s}}}}
timeline:
  - {at: 148s, event: placement_group, strategy: PACK, count: 4, shape: {CPU: 4}, lasts: 14s}
