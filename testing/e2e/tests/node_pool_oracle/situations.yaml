# A small situation for each setting of a NodePool. mod.rs runs each under the real Karpenter and under an Ostler that
# follows the NodePools, and situation.rs describes the keys.
#
# Unless a situation says otherwise, its NodePool has only on-demand nodes of the type c-4x, which hold 3.9 CPUs, and
# `consolidateAfter: 5s`. Each pod requests 3 CPUs. `CURRENT_HOUR` stands for the hour of the day in UTC.

# What a node looks like.
- name: requirements
  fields:
    - template.spec.requirements.key
    - template.spec.requirements.operator
    - template.spec.requirements.values
  types: [c-8x]
  then: {apps: {web: {replicas: 1}, huge: {replicas: 1, cpu: 12}}}
  both: {running: 1, pending: 1, new: [c-8x]}

- name: min-values
  fields: [template.spec.requirements.minValues]
  types: [c-4x, c-8x]
  min_types: 2
  then: {apps: {web: {replicas: 1, cpu: 6}}}
  difference: min-values
  karpenter: {pending: 1, new: []}
  ostler: {running: 1, new: [c-8x]}

- name: new-label
  fields: [template.metadata.labels]
  budgets: [{nodes: "0", reasons: [Drifted]}]
  apps: {web: {replicas: 1}}
  then:
    node_pool: {template: {metadata: {labels: {tier: gold}}}}
    apps: {gold: {replicas: 1, pod: {spec: {nodeSelector: {tier: gold}}}}}
  both: {running: 2, kept: 1, new: [c-4x]}

- name: taints
  fields:
    - template.spec.taints.key
    - template.spec.taints.value
    - template.spec.taints.effect
    - template.spec.taints.timeAdded
  node_pool:
    template: {spec: {taints: [{key: team, value: ml, effect: NoSchedule, timeAdded: "2025-01-01T00:00:00Z"}]}}
  then:
    apps:
      own: {replicas: 1, pod: {spec: {tolerations: [{key: team, value: ml}]}}}
      other: {replicas: 1, pod: {spec: {tolerations: [{key: team, value: web}]}}}
  both: {running: 1, pending: 1, new: [c-4x]}

# Nothing removes this taint, so the pod gets a node, and waits for it.
- name: startup-taints
  fields:
    - template.spec.startupTaints.key
    - template.spec.startupTaints.value
    - template.spec.startupTaints.effect
    - template.spec.startupTaints.timeAdded
  node_pool:
    template: {spec: {startupTaints: [{key: agent, value: late, effect: NoSchedule, timeAdded: "2025-01-01T00:00:00Z"}]}}
  then: {apps: {web: {replicas: 1}}}
  both: {pending: 1, new: [c-4x]}

- name: overlay
  types: [c-4x, c-8x]
  overlay: {price: "10", requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [c-4x-amd64-linux]}]}
  then: {apps: {web: {replicas: 1}}}
  difference: overlay
  karpenter: {running: 1, new: [c-8x]}
  ostler: {running: 1, new: [c-4x]}

# How many nodes there are.
- name: limits
  fields: [limits]
  node_pool: {limits: {cpu: "8"}}
  apps: {web: {replicas: 1}}
  then: {apps: {web: {replicas: 3}}}
  both: {running: 2, pending: 1, kept: 1, new: [c-4x]}

- name: weight
  fields: [weight]
  node_pool: {weight: 10}
  types: [c-8x]
  has_cheaper_node_pool: true
  then: {apps: {web: {replicas: 1}}}
  both: {running: 1, new: [c-8x]}

- name: static
  fields: [replicas]
  node_pool: {replicas: 1}
  apps: {web: {replicas: 1}}
  then: {apps: {web: {replicas: 2}}}
  difference: static
  both: {running: 1, pending: 1, kept: 1, new: []}

- name: low-priority
  then: {apps: {web: {replicas: 1, pod: {spec: {priorityClassName: expendable}}}}}
  difference: low-priority
  karpenter: {running: 1, new: [c-4x]}
  ostler: {pending: 1, new: []}

- name: host-spread
  node_pool: {disruption: {consolidateAfter: Never}}
  then:
    apps:
      web:
        replicas: 4
        cpu: 0.5
        spreads_over_hosts: true
  difference: host-spread
  karpenter: {running: 4, new: [c-4x, c-4x, c-4x, c-4x]}
  ostler: {running: 4, new: [c-4x, c-4x]}

# Which nodes are removed to save money.
- name: empty
  fields: [disruption.consolidationPolicy]
  node_pool: {disruption: {consolidationPolicy: WhenEmpty}}
  apps: {web: {replicas: 1}}
  then: {apps: {web: {replicas: 0}}}
  both: {kept: 0, new: []}

# Each filler leaves room for one pod of `web`. If `web` came first, kube-scheduler could put both pods on one node.
- name: underused
  apps: &two_fillers {filler: {replicas: 2}}
  before_switch: &web_beside_each_filler {apps: {web: {replicas: 2, cpu: 0.8}}}
  then: &filler_leaves {apps: {filler: {replicas: 0}}}
  both: {running: 2, kept: 1, new: []}

- name: when-empty-keeps-underused
  node_pool: {disruption: {consolidationPolicy: WhenEmpty}}
  apps: *two_fillers
  before_switch: *web_beside_each_filler
  then: *filler_leaves
  both: {running: 2, kept: 2, new: []}

- name: balanced
  node_pool: {disruption: {consolidationPolicy: Balanced}}
  apps: *two_fillers
  before_switch: *web_beside_each_filler
  then: *filler_leaves
  difference: balanced
  both: {running: 2, kept: 1, new: []}

- name: two-days
  fields: [disruption.consolidateAfter]
  node_pool: {disruption: {consolidateAfter: 48h}}
  apps: {web: {replicas: 2}}
  then: {node_pool: &edit {template: {metadata: {annotations: {example.com/owner: platform}}}}}
  both: {running: 2, kept: 0, new: [c-4x, c-4x]}

- name: never-keeps-empty
  node_pool: &never {disruption: {consolidateAfter: Never}}
  apps: {web: {replicas: 1}}
  then: {apps: {web: {replicas: 0}}}
  both: {kept: 1}

- name: own-wait
  has_default_waits: true
  apps: *two_fillers
  before_switch: *web_beside_each_filler
  then: *filler_leaves
  difference: wait
  karpenter: {running: 2, kept: 1}
  ostler: {running: 2, kept: 2}

- name: small-saving
  types: [s-4x, m-4x]
  apps: {filler: {replicas: 1, cpu: 0.1, memory: 20Gi}, web: {replicas: 1}}
  then: *filler_leaves
  difference: small-saving
  karpenter: {running: 1, kept: 0, new: [s-4x]}
  ostler: {running: 1, kept: 1, new: []}

- name: spot-to-spot
  types: [c-4x, c-8x]
  capacity_type: spot
  apps: {filler: {replicas: 1, cpu: 4}, web: {replicas: 1}}
  then: *filler_leaves
  difference: spot-to-spot
  karpenter: {running: 1, kept: 1, new: []}
  ostler: {running: 1, kept: 0, new: [c-4x]}

- name: template-protects-nodes
  fields: [template.metadata.annotations]
  node_pool: {template: {metadata: {annotations: {karpenter.sh/do-not-disrupt: "true"}}}}
  apps: {web: {replicas: 2}}
  then: {node_pool: *edit, apps: {web: {replicas: 1}}}
  both: {running: 1, kept: 2, new: []}

- name: node-annotation
  apps: {web: {replicas: 1}}
  then: {node: {metadata: {annotations: {karpenter.sh/do-not-disrupt: "true"}}}, apps: {web: {replicas: 0}}}
  difference: node-annotation
  karpenter: {kept: 1}
  ostler: {kept: 0}

# Budgets.
- name: budget-keeps-empty
  fields: [disruption.budgets.nodes, disruption.budgets.reasons]
  budgets: [{nodes: "0", reasons: [Empty]}]
  apps: {web: {replicas: 1}}
  then: {apps: {web: {replicas: 0}}}
  both: {kept: 1}

- name: budget-for-empty-allows-underused
  budgets: [{nodes: "0", reasons: [Empty]}]
  apps: *two_fillers
  before_switch: *web_beside_each_filler
  then: *filler_leaves
  both: {running: 2, kept: 1, new: []}

- name: freeze-now
  fields: [disruption.budgets.schedule, disruption.budgets.duration]
  budgets: &frozen [{nodes: "0", schedule: "0 CURRENT_HOUR * * *", duration: 2h}]
  apps: {web: {replicas: 1}}
  then: {apps: {web: {replicas: 0}}}
  both: {kept: 1}

- name: freeze-on-another-date
  budgets: [{nodes: "0", schedule: "0 0 29 2 *", duration: 1m}]
  apps: {web: {replicas: 1}}
  then: {apps: {web: {replicas: 0}}}
  both: {kept: 0}

- name: schedule-without-gaps
  node_pool: {template: {spec: {expireAfter: 90s}}}
  budgets: [{nodes: "0", schedule: "*/10 * * * *", duration: 15m}]
  then: {apps: {web: {replicas: 1}}}
  both: {has_removed: true}

- name: unreadable-schedule
  budgets: [{nodes: "1", schedule: "0 0 * * fri-mon", duration: 1h}]
  apps: {web: {replicas: 1}}
  then: {apps: {web: {replicas: 0}}}
  both: {kept: 1}

# Which nodes are renewed.
- name: node-class
  fields:
    - template.spec.nodeClassRef.group
    - template.spec.nodeClassRef.kind
    - template.spec.nodeClassRef.name
  apps: {web: {replicas: 1}}
  then: {node_pool: {template: {spec: {nodeClassRef: {name: other}}}}}
  both: {running: 1, kept: 0, new: [c-4x]}

- name: never-renews-drifted
  node_pool: *never
  apps: {web: {replicas: 1}}
  then: {node_pool: *edit}
  both: {running: 1, kept: 0, new: [c-4x]}

- name: drift-before-the-switch
  budgets: [{nodes: "0", reasons: [Drifted]}]
  apps: {web: {replicas: 1}}
  before_switch: {node_pool: *edit}
  then: {budgets: [{nodes: "1"}]}
  both: {running: 1, kept: 0, new: [c-4x]}

- name: never-expires-nodes
  fields: [template.spec.expireAfter]
  node_pool: {disruption: {consolidateAfter: Never}, template: {spec: {expireAfter: 90s}}}
  then: {apps: {web: {replicas: 1}}}
  both: {has_removed: true}

- name: zero-budget-expires-nodes
  node_pool: &short_lived {template: {spec: {expireAfter: 90s}}}
  budgets: [{nodes: "0"}]
  then: {apps: {web: {replicas: 1}}}
  both: {has_removed: true}

- name: expiry-in-a-freeze
  node_pool: *short_lived
  budgets: *frozen
  then: {apps: {web: {replicas: 1}}}
  difference: expiry
  karpenter: {has_removed: true}
  ostler: {running: 1, has_removed: false}

- name: protected-pod
  apps: &protected {web: {replicas: 1, pod: {metadata: {annotations: {karpenter.sh/do-not-disrupt: "true"}}}}}
  then: {node_pool: *edit}
  both: {running: 1, kept: 1}

- name: termination-grace-period
  fields: [template.spec.terminationGracePeriod]
  node_pool: {template: {spec: {terminationGracePeriod: 10s}}}
  apps: *protected
  then: {node_pool: *edit}
  difference: termination-grace-period
  karpenter: {running: 1, kept: 0}
  ostler: {running: 1, kept: 1}

- name: job
  apps: {batch: {kind: Job, replicas: 1}}
  then: {node_pool: *edit}
  difference: job
  karpenter: {kept: 0}
  ostler: {running: 1, kept: 1}

- name: no-controller
  apps: {tool: {kind: Pod, replicas: 1}}
  then: {node_pool: *edit}
  difference: no-controller
  karpenter: {running: 0, kept: 0}
  ostler: {running: 1, kept: 1}

# Karpenter runs with the feature gate `NodeRepair`.
- name: repair
  apps: {web: {replicas: 1}}
  then: {condition: KWOKUnhealthy}
  difference: repair
  both: {running: 1, kept: 0, new: [c-4x]}

- name: budget-forbids-repair
  budgets: [{nodes: "0", reasons: [Unhealthy]}]
  apps: {web: {replicas: 1}}
  then: {condition: KWOKUnhealthy}
  both: {running: 1, kept: 1, new: []}

- {name: unknown-repair, difference: unknown-repair, not_run: It needs a Karpenter without a pod}
- {name: not-ready, difference: not-ready, not_run: It needs a Karpenter without NodeRepair}
- {name: blocked-drain, difference: blocked-drain, not_run: It takes more than ten minutes}
- {name: no-pod-disruption-budget, difference: no-pod-disruption-budget, not_run: The nodes are the same in the end}
