# The scheduler was told the minimum before the workers were adopted, and never asked for fewer.
seed: 751
end: 300s
speed: {poll: 5s, call: 32ms, call_max: 1897ms, restart: 5420ms}
providers:
  alpha: {appears: 2s, boots: 4s, stops: 0s, renames: true}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 1, max: 2, template: {boot: 3s}}, p2: {provider: alpha, min: 0, max: 4, template: {boot: 5s}}}}
timeline:
  - {at: 172s, event: query, workers: 5, lasts: 118s}
  - {at: 41s, event: query, workers: 5, lasts: 20s}
  - {at: 297744ms, event: restart, records: nothing, late_calls: true}
