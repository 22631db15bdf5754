# The provider keeps a launch open for ten minutes. Ostler cancels it after `launch_timeout` and launches again, so the
# pod does not wait that long, and no second machine comes later.
end: 20min
providers: {cloud: {}}
workloads:
  prod:
    kind: kubernetes
    launch_timeout: 1min
    pools:
      general: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 5}
timeline:
  - {at: 0s, event: calls, fault: queued, by: 10min}
  - {at: 10s, event: pods, app: web, replicas: 1, requests: {cpu: 2}}
expect: {machines: {general: 1}, launched: 1, waiting: 0, wait: 3min}
