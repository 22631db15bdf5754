# With four time slices, eight pods need two GPUs.
end: 10min
speed: {poll: 10s}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: kubernetes
    pools:
      gpu:
        provider: cloud
        max: 100
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [g5.2xlarge]}
        time_slices: 4
timeline:
  - {at: 0s, event: pods, app: web, replicas: 8, requests: {cpu: 1, nvidia.com/gpu: 1}}
expect:
  waiting: 0
  launched: 2
