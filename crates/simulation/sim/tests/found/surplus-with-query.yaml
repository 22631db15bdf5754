# A Polars worker that had just got its query was ended, because a machine that was thought to be gone came back.
seed: 407
end: 300s
speed: {poll: 5s, call: 5ms, call_max: 1539ms, restart: 1788ms}
providers:
  alpha: {appears: 0s, boots: 5s, stops: 0s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 27s, unready: 65s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: false}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.11, min: 0, max: 2, template: {boot: 3s}}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 1, max: 4, template: {boot: 4s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 5, template: {boot: 2s}}, p2: {provider: alpha, min: 1, max: 4, template: {boot: 7s}}}}
timeline:
  - {at: 247s, event: query, workers: 3, lasts: 80s}
  - {at: 135537ms, event: calls, call: launch, fault: failed, by: 27s, times: 1}
  - {at: 240620ms, event: calls, call: list, fault: partial, by: 3s, times: 4}
  - {at: 95016ms, event: not_ready, percent: 100, lasts: 87s}
