# A busy worker was terminated because the listing that held its name left it out.
seed: 9672
end: 300s
speed: {poll: 5s, call: 41ms, call_max: 234ms, restart: 3495ms}
providers:
  alpha: {appears: 0s, boots: 15s, stops: 9s, renames: false}
  beta: {appears: 1s, boots: 11s, stops: 2s, renames: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 3, template: {boot: 8s}}, p2: {provider: alpha, min: 1, max: 2, template: {boot: 2s}}, p3: {provider: beta, min: 0, max: 5, template: {boot: 5s}}}}
timeline:
  - {at: 49s, event: query, workers: 7, lasts: 49s}
  - {at: 146s, event: query, workers: 9, lasts: 88s}
  - {at: 15s, event: query, workers: 4, lasts: 20s}
  - {at: 120s, event: query, workers: 5, lasts: 112s}
  - {at: 218s, event: query, workers: 1, lasts: 75s}
  - {at: 269s, event: query, workers: 4, lasts: 104s}
  - {at: 141142ms, event: calls, call: launch, fault: late, by: 39s, times: 4}
  - {at: 279083ms, event: calls, call: list, fault: partial, by: 9s, times: 3}
