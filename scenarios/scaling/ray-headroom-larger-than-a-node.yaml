# No node of the pool holds the shape, so none is launched for it. The other pool stops at the limit.
end: 15min
providers:
  cloud: {boots: 60s}
workloads:
  ray:
    kind: ray
    limits: {per_hour: 3}
    pools:
      small: {provider: cloud, resources: {CPU: 4}, price: 0.5, max: 5, headroom: {count: 1, shape: {CPU: 8}}}
      large: {provider: cloud, resources: {CPU: 16}, price: 1.2, max: 9, headroom: {count: 9, shape: {CPU: 16}}}
expect:
  launched: 2
  machines: {small: 0, large: 2}
  reasons: [headroom_short]
