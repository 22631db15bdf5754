# A busy Polars worker was terminated before its announced end, because the clock jumped forward.
seed: 933
end: 300s
speed: {poll: 5s, call: 0ms, call_max: 1342ms, restart: 1508ms}
providers:
  alpha: {appears: 0s, boots: 11s, stops: 7s, renames: true}
workloads:
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 1, max: 2, template: {boot: 7s}}}}
timeline:
  - {at: 58s, event: query, workers: 1, lasts: 80s}
  - {at: 60210ms, event: reclaim, pool: p1, notice: 47s}
  - {at: 82763ms, event: clock, forward: 2min}
