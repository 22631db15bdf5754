# Launches that were not sent to the provider yet are dropped when no work is left for them.
end: 15min
providers:
  cloud: {appears: 15s, boots: 90s, stops: 10s}
workloads:
  ray:
    kind: ray
    policy: {upscaling_speed: 1.0}
    pools:
      cpu: {provider: cloud, resources: {CPU: 4}, min: 1, max: 50, price: 0.2}
timeline:
  - {at: 2min, event: tasks, count: 200, shape: {CPU: 1}, lasts: 500ms}
expect:
  launched: 10
  waiting: 0
