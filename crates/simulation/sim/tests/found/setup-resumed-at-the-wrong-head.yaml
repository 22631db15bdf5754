# After a restart with the wrong address, setups went on before the cluster had been observed.
seed: 3646
end: 300s
speed: {poll: 5s, call: 35ms, call_max: 1009ms, restart: 409ms}
providers:
  alpha: {appears: 1s, boots: 10s, stops: 7s, renames: false, groups: false, knows_nodes: true, sets_up: true}
  beta: {appears: 0s, boots: 18s, stops: 1s, renames: false, groups: false, knows_nodes: true, sets_up: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 30s, upscaling_speed: 1.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: beta, resources: {CPU: 4, GPU: 1}, min: 0, max: 2, template: {boot: 10s}}, r2: {provider: alpha, resources: {CPU: 4, GPU: 1}, min: 0, max: 4, template: {boot: 7s}}}}
timeline:
  - {at: 128s, event: tasks, count: 4, shape: {CPU: 4}, lasts: 8s}
  - {at: 168013ms, event: silence, workload: ray, lasts: 22s}
  - {at: 118501ms, event: silence, workload: ray, lasts: 27s}
  - {at: 185s, event: mistake, workload: ray, kind: wrong_cluster, lasts: 50s}
