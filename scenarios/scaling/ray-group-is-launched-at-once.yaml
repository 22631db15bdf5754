# A placement group gets all its machines at once, as request_resources does.
end: 10min
providers:
  cloud: {appears: 30s, boots: 4min, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      gpu: {provider: cloud, resources: {CPU: 8, GPU: 1}, max: 8, price: 3}
timeline:
  - {at: 0s, event: placement_group, count: 8, shape: {GPU: 1}, lasts: 10min}
expect:
  wait: 5min
  launched: 8
