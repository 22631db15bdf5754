# A placement group gets all its machines at once although tasks wait too.
end: 10min
providers:
  cloud: {appears: 30s, boots: 4min, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      gpu: {provider: cloud, resources: {CPU: 8, GPU: 1}, max: 8, price: 3}
      cpu: {provider: cloud, resources: {CPU: 128}, max: 8, price: 5}
timeline:
  - {at: 0s, event: placement_group, count: 8, shape: {GPU: 1}, lasts: 10min}
  - {at: 0s, event: tasks, count: 1, shape: {CPU: 100}, lasts: 10min}
expect:
  wait: 5min
  launched: 9
