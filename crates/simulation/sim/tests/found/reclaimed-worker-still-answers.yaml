# A reclaimed worker counted again once it was no longer listed, so the cluster grew by one.
seed: 2401
end: 300s
speed: {poll: 5s, call: 7ms, call_max: 1861ms, restart: 4320ms}
providers:
  alpha: {appears: 3s, boots: 4s, stops: 5s, renames: true}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 1, max: 5, template: {boot: 5s}}}}
timeline:
  - {at: 294653ms, event: reclaim, pool: p1, notice: 60s}
