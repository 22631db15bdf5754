# A Ray Train run lacks two nodes. Probes come more often than the idle timeout, but do not keep its other nodes.
end: 3h
speed: {poll: 10s}
providers:
  cloud: {boots: 2min}
workloads:
  ray:
    kind: ray
    policy: {scoring: ray}
    pools:
      trainers: {provider: cloud, resources: {CPU: 48, GPU: 4}, max: 8, price: 6}
timeline:
  - {at: 0s, event: tasks, count: 4, shape: {GPU: 4}, lasts: 2min}
  - {at: 3min, event: refuse, pool: trainers, lasts: 12h}
  - {at: 5min, event: request_resources, count: 12, shape: {GPU: 2}, lasts: 12h}
  - {at: 5min, event: placement_group, count: 12, shape: {GPU: 2}, lasts: 1h}
expect: {machines: {trainers: 0}, cost: 10}
