# Each task finds room, because a new node follows as soon as the last free places are taken. One spare node remains.
end: 40min
providers:
  cloud: {boots: 60s}
workloads:
  ray:
    kind: ray
    pools:
      cpu: {provider: cloud, resources: {CPU: 16}, price: 0.7, max: 5}
      gpu: {provider: cloud, resources: {CPU: 8, GPU: 2}, price: 2, max: 5, headroom: {count: 2, shape: {GPU: 1}}}
timeline:
  - {at: 3min, event: tasks, count: 2, shape: {GPU: 1}, lasts: 15min}
  - {at: 6min, event: tasks, count: 1, shape: {GPU: 1}, lasts: 15min}
  - {at: 9min, event: tasks, count: 2, shape: {GPU: 1}, lasts: 15min}
expect:
  wait: 0s
  launched: 4
  machines: {cpu: 0, gpu: 1}
  reasons: [launch_headroom]
