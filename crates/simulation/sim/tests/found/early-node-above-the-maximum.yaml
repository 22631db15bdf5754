# A node without a record hid that its pool was above the maximum.
seed: 5745
end: 300s
speed: {poll: 5s, call: 47ms, call_max: 1961ms, restart: 3309ms}
providers:
  alpha: {appears: 2s, boots: 6s, stops: 0s, renames: false}
  beta: {appears: 1s, boots: 9s, stops: 3s, renames: false}
workloads:
  ray: {kind: ray, policy: {idle_timeout: 5s, upscaling_speed: 0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: alpha, resources: {CPU: 4}, min: 0, max: 4, template: {boot: 7s}}, r2: {provider: alpha, resources: {CPU: 1}, min: 0, max: 5, template: {boot: 10s}}, r3: {provider: alpha, resources: {CPU: 1, GPU: 1}, min: 1, max: 2, template: {boot: 1s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 0, max: 5, template: {boot: 6s}}, p2: {provider: beta, min: 0, max: 2, template: {boot: 4s}}}}
timeline:
  - {at: 159s, event: placement_group, strategy: STRICT_SPREAD, count: 3, shape: {CPU: 2}, lasts: 66s}
  - {at: 92s, event: placement_group, strategy: STRICT_SPREAD, count: 2, shape: {CPU: 1}, lasts: 119s}
  - {at: 38s, event: placement_group, strategy: SPREAD, count: 1, shape: {CPU: 4}, lasts: 106s}
  - {at: 100s, event: placement_group, strategy: STRICT_PACK, count: 3, shape: {CPU: 1, GPU: 1}, lasts: 116s}
  - {at: 148s, event: query, workers: 5, lasts: 58s}
  - {at: 6323ms, event: refuse, pool: r3, error: denied, lasts: 21s}
  - {at: 40538ms, event: refuse, pool: r1, error: denied, lasts: 58s}
  - {at: 129016ms, event: calls, call: launch, fault: late, by: 35s, times: 3}
  - {at: 85119ms, event: calls, call: list, fault: failed, by: 19s, times: 3}
  - {at: 169395ms, event: calls, call: list, fault: failed, by: 25s, times: 4}
  - {at: 21113ms, event: bounds, pool: p2, min: 0, max: 5}
  - {at: 119593ms, event: outdate, pool: p1}
  - {at: 206585ms, event: outdate, pool: p2}
  - {at: 14428ms, event: restart, records: all, late_calls: true}
  - {at: 124363ms, event: pause, lasts: 34s}
