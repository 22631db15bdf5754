# A task arrives during the first warning. The cluster is stopped 20 minutes after that task, despite a restart.
end: 45min
speed: {poll: 5s}
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  main:
    kind: ray
    idle_stop: {after: 20min, command: ray down -y cluster.yaml} # the setting
    pools:
      node:
        provider: cloud
        resources: {CPU: 4}
        max: 4
timeline:
  - {at: 17min, event: tasks, count: 1, shape: {CPU: 4}, lasts: 1min}
  - {at: 30min, event: restart}
expect:
  reasons: [idle_warning, idle_stop]
