# Two pools take turns, and each refusal takes four minutes, so one probe is always open.
end: 3h
speed: {poll: 10s}
providers:
  cloud: {boots: 2min}
workloads:
  ray:
    kind: ray
    policy: {timeouts: {request: 10min}}
    pools:
      trainers: {provider: cloud, resources: {CPU: 48, GPU: 4}, max: 8, price: 6}
      spare: {provider: cloud, resources: {CPU: 48, GPU: 4}, max: 8, price: 7}
timeline:
  - {at: 0s, event: tasks, count: 4, shape: {GPU: 4}, lasts: 2min}
  - {at: 3min, event: refuse, pool: trainers, lasts: 12h}
  - {at: 3min, event: refuse, pool: spare, lasts: 12h}
  - {at: 5min, event: request_resources, count: 12, shape: {GPU: 2}, lasts: 12h}
  - {at: 5min, event: placement_group, count: 12, shape: {GPU: 2}, lasts: 1h}
  - {at: 3min, event: calls, call: launch, fault: slow, by: 4min, times: 1000}
expect: {machines: {trainers: 0}, cost: 25}
