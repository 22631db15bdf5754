# Setting the clock back made an old request look new.
seed: 21994
end: 300s
speed: {poll: 5s, call: 16ms, call_max: 1356ms, restart: 2769ms}
providers:
  alpha: {appears: 0s, boots: 1s, stops: 5s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 36s, unready: 63s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.21, min: 0, max: 5, template: {boot: 3s}}, k2: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.22, min: 0, max: 3, template: {boot: 10s}}, k3: {provider: alpha, resources: {cpu: 2, memory: 16Gi}, price: 0.23, min: 1, max: 3, template: {boot: 5s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 2, template: {boot: 8s}}, p2: {provider: alpha, min: 1, max: 4, template: {boot: 10s}}}}
timeline:
  - {at: 191s, event: query, workers: 6, lasts: 83s}
  - {at: 5s, event: query, workers: 6, lasts: 29s}
  - {at: 126270ms, event: pause, lasts: 115s}
  - {at: 113462ms, event: pause, lasts: 60s}
  - {at: 98964ms, event: clock, back: 1h}
  - {at: 173733ms, event: clock, back: 1h}
