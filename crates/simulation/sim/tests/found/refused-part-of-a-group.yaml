# The refused part of a placement group was asked for only in the next plan.
seed: 10311
end: 300s
speed: {poll: 5s, call: 49ms, call_max: 902ms, restart: 4509ms}
providers:
  alpha: {appears: 0s, boots: 0s, stops: 3s, renames: false}
workloads:
  ray: {kind: ray, policy: {max_workers: 8, idle_timeout: 5s, upscaling_speed: 0, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 4, GPU: 1}, min: 0, max: 3, template: {boot: 2s}}}}
timeline:
  - {at: 213s, event: placement_group, strategy: STRICT_PACK, count: 1, shape: {CPU: 4, GPU: 1}, lasts: 102s}
  - {at: 85s, event: request_resources, count: 1, shape: {CPU: 2, GPU: 1}, lasts: 103s}
  - {at: 143s, event: placement_group, strategy: STRICT_PACK, count: 1, shape: {CPU: 3}, lasts: 109s}
  - {at: 138138ms, event: refuse, pool: r1, error: out_of_capacity, lasts: 54s}
  - {at: 176201ms, event: refuse, pool: r1, error: transient, lasts: 50s}
  - {at: 168867ms, event: reclaim, pool: r1, notice: 55s}
