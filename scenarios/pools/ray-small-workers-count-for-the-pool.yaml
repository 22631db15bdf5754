# If all workers start with fewer CPUs than their type has, a task must not try each type in turn.
end: 30min
speed: {poll: 20s, call: 250ms}
providers:
  cloud: {boots: 60s}
workloads:
  prod:
    kind: ray
    pools:
      general:
        provider: cloud
        max: 50
        template: {allocatable: {CPU: 3}}
        requirements:
        - {key: karpenter.k8s.aws/instance-family, operator: In, values: [c6a, c6i, m6a, m6i]}
        - {key: topology.kubernetes.io/zone, operator: In, values: [a, b, c]}
timeline:
  - {at: 10s, event: tasks, shape: {CPU: 4}, lasts: 3h}
expect: {launched: 6, reasons: [nodes_smaller]}
