# Nodes with an undeclared taint count as starting for a while. That does not exempt them from the pool's minimum.
end: 10min
providers:
  cloud: {boots: 20s}
workloads:
  prod:
    kind: kubernetes
    node_settle: 3min
    scale_down: {unneeded: 30s, delay_after_add: 20s}
    pools:
      general:
        provider: cloud
        min: 2
        max: 2
        template: {taints: ["example.com/new:NoSchedule"]}
        requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [c6a.large, m6a.large]}
expect: {launched: 2}
