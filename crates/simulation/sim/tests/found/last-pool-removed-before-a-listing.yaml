# Workers of a removed pool were to go before any provider had been listed.
seed: 94287
end: 300s
speed: {poll: 5s, call: 38ms, call_max: 1044ms, restart: 945ms}
providers:
  alpha: {appears: 3s, boots: 5s, stops: 8s, renames: false}
workloads:
  kubernetes: {kind: kubernetes, scale_down: {unneeded: 60s, unready: 57s, delay_after_add: 20s, delay_after_failure: 30s, consolidate: true}, replace_outdated: true, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, terminate_timeout: 30s, node_settle: 60s, pools: {k1: {provider: alpha, resources: {cpu: 4, memory: 16Gi}, price: 0.41, min: 0, max: 2, template: {boot: 9s}}, k2: {provider: alpha, resources: {cpu: 1, memory: 16Gi}, price: 0.12, min: 0, max: 2, template: {boot: 7s}}}}
  polars: {kind: polars, launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, ready: {start_deadline: 60s, lost_after: 30s}, pools: {p1: {provider: alpha, min: 0, max: 4, template: {boot: 3s}}}}
timeline:
  - {at: 3s, event: pods, app: app2, replicas: 6, requests: {cpu: 1000m, memory: 1Gi, pods: 1}}
  - {at: 45s, event: query, workers: 3, lasts: 39s}
  - {at: 57s, event: query, workers: 2, lasts: 92s}
  - {at: 25088ms, event: outdate, pool: p1}
  - {at: 63099ms, event: remove_pool, pool: p1}
  - {at: 247204ms, event: clock, forward: 1h}
