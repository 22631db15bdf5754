# `idle_timeout: never` does not keep the idle machines of the old name beside the minimum of the new one.
end: 15min
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  ray:
    kind: ray
    policy: {idle_timeout: never}
    pools:
      workers: {provider: cloud, resources: {CPU: 8}, price: 0.5, min: 2, max: 8}
timeline:
  - {at: 4min, event: remove_pool, pool: workers, rename: cpu}
expect:
  machines: {workers: 0, cpu: 2}
  launched: 4
