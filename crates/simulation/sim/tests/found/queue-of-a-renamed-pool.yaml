# Queued launches of a pool that was gone took the room of its successor.
seed: 8195
end: 300s
speed: {poll: 5s, call: 29ms, call_max: 2477ms, restart: 3749ms}
providers:
  beta: {appears: 3s, boots: 19s, stops: 2s, renames: false}
workloads:
  ray: {kind: ray, policy: {max_workers: 4, idle_timeout: 11s, upscaling_speed: 0, replace_outdated: false, launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, timeouts: {request: 30s, allocate: 60s, drain_request: 20s, terminate: 30s}}, pools: {r1: {provider: beta, resources: {CPU: 2}, min: 0, max: 4, template: {boot: 1s}}}}
timeline:
  - {at: 226s, event: tasks, count: 3, shape: {CPU: 2}, lasts: 26s}
  - {at: 234444ms, event: remove_pool, pool: r1, rename: new-r1}
