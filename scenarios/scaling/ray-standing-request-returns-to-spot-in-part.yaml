# A standing request moves to as many spot machines as there may be, and keeps its other machines.
end: 1h
speed: {poll: 5s}
providers:
  cloud: {boots: 60s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      spot: {provider: cloud, resources: {CPU: 4}, max: 2, price: 0.05}
      ondemand: {provider: cloud, resources: {CPU: 4}, max: 4, price: 0.2}
timeline:
  - {at: 0s, event: refuse, pool: spot, lasts: 5min}
  - {at: 1s, event: request_resources, count: 16, shape: {CPU: 1}, lasts: 1d}
expect:
  machines: {spot: 2, ondemand: 2}
  launched: 6
