# After a restart without records, a replacement for a Ray node that was about to be taken away was refused by the
# audit.
seed: 1345
end: 300s
speed: {poll: 5s, call: 35ms, call_max: 1319ms, restart: 263ms}
providers:
  beta: {appears: 0s, boots: 12s, stops: 2s, renames: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 40s, upscaling_speed: 1.0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: beta, resources: {CPU: 2}, min: 0, max: 5, template: {boot: 10s}}}}
timeline:
  - {at: 194s, event: tasks, count: 1, shape: {CPU: 2}, lasts: 63s}
  - {at: 206726ms, event: outage, lasts: 46s}
  - {at: 239055ms, event: reclaim, pool: r1, notice: 55s}
  - {at: 232745ms, event: restart, records: nothing, late_calls: false}
