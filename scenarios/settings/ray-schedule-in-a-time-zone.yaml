# Scenarios begin on Monday, 12 January 1970, at 13:46 UTC, which is 08:46 in New York. Two machines are ready for the work there.
end: 45min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  main:
    kind: ray
    pools:
      node:
        provider: cloud
        resources: {CPU: 4}
        max: 4
        schedule: {office: {min: 2, days: [mon], from: "09:00", lasts: 20min, time_zone: America/New_York}} # the setting
timeline:
  - {at: 25min, event: tasks, count: 2, shape: {CPU: 4}, lasts: 1min}
expect:
  machines: {node: 0}
  launched: 2
  wait: 10s
  reasons: [scheduled_min]
