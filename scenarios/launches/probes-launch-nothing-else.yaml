# A group needs two pools, and one is sold out. Its probes neither keep nor launch machines of the other.
end: 3h
speed: {poll: 10s}
providers: {cloud: {boots: 2min}}
workloads:
  ray:
    kind: ray
    pools:
      a100: {provider: cloud, resources: {CPU: 48, GPU: 4}, max: 2, price: 6}
      h100: {provider: cloud, resources: {CPU: 48, GPU: 4}, max: 2, price: 9}
timeline:
  - {at: 0s, event: refuse, pool: h100, lasts: 12h}
  - {at: 1min, event: request_resources, count: 16, shape: {GPU: 1}, lasts: 12h}
  - {at: 1min, event: placement_group, count: 16, shape: {GPU: 1}, lasts: 1h}
expect: {machines: {a100: 0}, launched: 2, cost: 5}
