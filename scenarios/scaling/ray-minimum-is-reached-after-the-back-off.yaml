# The provider is asked again only when the back-off is over, which breaks no promise.
end: 35min
speed: {poll: 10s}
providers:
  cloud: {boots: 45s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      cpu: {provider: cloud, resources: {CPU: 8}, min: 3, max: 4}
timeline:
  - {at: 0s, event: refuse, pool: cpu, lasts: 20min}
expect:
  machines: {cpu: 3}
