# Machines seemed newer than the last request, which was dropped as outdated.
seed: 93107
end: 300s
speed: {poll: 5s, call: 35ms, call_max: 287ms, restart: 4498ms}
providers:
  alpha: {appears: 2s, boots: 18s, stops: 6s, renames: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 1, max: 3, template: {boot: 10s}}}}
timeline:
  - {at: 169s, event: query, workers: 3, lasts: 62s}
  - {at: 67894ms, event: calls, call: list, fault: slow, by: 39s, times: 2}
  - {at: 60052ms, event: calls, call: list, fault: partial, by: 16s, times: 4}
  - {at: 71260ms, event: outage, lasts: 17s}
  - {at: 216161ms, event: outage, lasts: 57s}
  - {at: 169602ms, event: restart, records: nothing, late_calls: false}
  - {at: 266193ms, event: restart, records: nothing, late_calls: false}
  - {at: 178052ms, event: pause, lasts: 56s}
  - {at: 88594ms, event: pause, lasts: 80s}
  - {at: 266499ms, event: clock, back: 1h}
