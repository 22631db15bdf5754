# When every spot machine is taken away within minutes, a long task gets an on-demand machine.
end: 2h
speed: {poll: 5s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: ray
    pools:
      spot: {provider: cloud, resources: {CPU: 4}, max: 20, price: 0.07}
      on-demand: {provider: cloud, resources: {CPU: 4}, max: 20, price: 0.2}
timeline:
  - {at: 0s, event: tasks, count: 1, shape: {CPU: 4}, lasts: 3h}
  - {at: 5min, every: 5min, event: reclaim, pool: spot}
expect:
  launched: 4
  machines: {on-demand: 1}
