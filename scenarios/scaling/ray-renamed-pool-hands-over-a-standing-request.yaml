# The minimum of the new name is enough for the standing request, so the old machine goes.
end: 25min
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      workers: {provider: cloud, resources: {CPU: 8}, price: 0.5, min: 1, max: 8}
timeline:
  - {at: 0s, event: request_resources, count: 1, shape: {CPU: 8}, lasts: 2h}
  - {at: 4min, event: remove_pool, pool: workers, rename: cpu}
expect:
  machines: {workers: 0, cpu: 1}
  launched: 2
