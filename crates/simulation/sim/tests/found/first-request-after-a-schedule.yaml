# The scheduler's first request was for more workers, but was taken for one for fewer.
seed: 100038
end: 300s
speed: {poll: 5s, call: 36ms, call_max: 2066ms, restart: 2215ms}
providers:
  alpha: {appears: 2s, boots: 2s, stops: 4s, renames: false, groups: true, knows_nodes: true, sets_up: false}
  beta: {appears: 3s, boots: 0s, stops: 5s, renames: false, groups: true, knows_nodes: true, sets_up: false}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: beta, min: 0, max: 2, template: {boot: 3s}, schedule: {peak: {min: 2, from: "13:47", lasts: 2min}}}, p2: {provider: alpha, min: 0, max: 2, template: {boot: 6s}, schedule: {peak: {min: 2, from: "13:47", lasts: 2min}}}}}
timeline:
  - {at: 267s, event: query, workers: 4, lasts: 91s}
  - {at: 256s, event: query, workers: 1, lasts: 35s}
  - {at: 12676ms, event: calls, call: terminate, fault: failed, by: 22s, times: 4}
  - {at: 83779ms, event: calls, call: terminate, fault: failed, by: 24s, times: 3}
  - {at: 126582ms, event: pause, lasts: 102s}
