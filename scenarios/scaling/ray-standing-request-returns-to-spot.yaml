# Idle on-demand machines that only hold a standing request give way to spot once it is back.
end: 1h
speed: {poll: 5s}
providers:
  cloud: {boots: 60s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      spot: {provider: cloud, resources: {CPU: 4}, max: 4, price: 0.05}
      ondemand: {provider: cloud, resources: {CPU: 4}, max: 4, price: 0.2}
timeline:
  - {at: 0s, event: refuse, pool: spot, lasts: 5min}
  - {at: 1s, event: request_resources, count: 16, shape: {CPU: 1}, lasts: 1d}
expect:
  machines: {spot: 4, ondemand: 0}
  launched: 8
