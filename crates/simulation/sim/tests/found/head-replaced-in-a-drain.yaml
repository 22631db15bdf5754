# A control plane was replaced while it drained a node that was about to be taken away. The new node on that machine
# was found only by the following plan.
seed: 1435
end: 300s
speed: {poll: 5s, call: 13ms, call_max: 398ms, restart: 674ms}
providers:
  alpha: {appears: 2s, boots: 8s, stops: 6s, renames: true}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 28s, upscaling_speed: 0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 4, GPU: 1}, min: 0, max: 4, template: {boot: 8s}}, r2: {provider: alpha, resources: {CPU: 4}, min: 1, max: 5, template: {boot: 4s}}}}
timeline:
  - {at: 89667ms, event: reclaim, pool: r2, notice: 38s}
  - {at: 40439ms, event: replace_head, down: 5s, nodes: new, after: 8s}
  - {at: 60047ms, event: bad_records, workload: ray, lasts: 47s}
  - {at: 18035ms, event: bad_records, workload: ray, lasts: 41s}
