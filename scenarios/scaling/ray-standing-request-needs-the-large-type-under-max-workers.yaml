# A standing request gets all of its CPUs within `max_workers`, as a placement group does.
end: 6min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    policy: {max_workers: 3}
    pools:
      small: {provider: cloud, resources: {CPU: 4}, max: 6}
      large: {provider: cloud, resources: {CPU: 16}, max: 6}
timeline:
  - {at: 0s, event: request_resources, count: 41, shape: {CPU: 1}, lasts: 1h}
expect:
  machines: {small: 0, large: 3}
