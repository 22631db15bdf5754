# Without prices too, a standing request for one CPU does not keep an idle GPU machine.
end: 30min
speed: {poll: 5s}
providers:
  cloud: {boots: 60s, stops: 10s}
workloads:
  ray:
    kind: ray
    pools:
      cpu: {provider: cloud, resources: {CPU: 4}, max: 4}
      gpu: {provider: cloud, resources: {CPU: 96, GPU: 8}, max: 2}
timeline:
  - {at: 0s, event: tasks, count: 1, shape: {GPU: 8}, lasts: 5min}
  - {at: 3min, event: request_resources, count: 1, shape: {CPU: 1}, lasts: 1d}
expect:
  machines: {cpu: 1, gpu: 0}
  launched: 2
