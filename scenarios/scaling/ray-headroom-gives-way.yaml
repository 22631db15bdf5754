# The headroom takes the whole of `max_workers`. One spare node makes room for the GPU task, although idle nodes never go.
end: 15min
providers:
  cloud: {boots: 60s, stops: 10s}
workloads:
  ray:
    kind: ray
    policy: {max_workers: 2, idle_timeout: never}
    pools:
      cpu: {provider: cloud, resources: {CPU: 4}, max: 5, headroom: {count: 2, shape: {CPU: 4}}}
      gpu: {provider: cloud, resources: {CPU: 4, GPU: 1}, max: 5}
timeline:
  - {at: 5min, event: tasks, shape: {GPU: 1}, lasts: 1h}
expect:
  wait: 2min
  launched: 3
  machines: {cpu: 1, gpu: 1}
  reasons: [headroom_short]
