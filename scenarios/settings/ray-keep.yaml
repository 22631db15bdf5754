# Both nodes become idle. The one with the label stays.
end: 15min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  main:
    kind: ray
    pools:
      usual:
        provider: cloud
        resources: {CPU: 4}
        max: 1
      cache:
        provider: cloud
        resources: {CPU: 4}
        max: 1
        labels: {ostler.dev/keep: "true"} # the setting
timeline:
  - {at: 0s, event: tasks, count: 2, shape: {CPU: 4}, lasts: 2min}
expect:
  machines: {usual: 0, cache: 1}
