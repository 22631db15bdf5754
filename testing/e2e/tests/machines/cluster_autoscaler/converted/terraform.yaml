# Converted from Cluster Autoscaler. Check this file with `ostler check --live`, and try it with `ostler savings -f`.
# docs/guides/cluster-autoscaler.md shows how to switch with `ostler handover`, and how to go back.
#
# Not converted, or not exactly:
# - --expander=priority,least-waste has become `expander: priority`
# - --skip-nodes-with-system-pods has no counterpart: Ostler moves pods of kube-system too. To keep one, annotate it with `safe-to-evict: "false"`
# - Auto Scaling group eks-arm-2026-5ac6f1d2: it launches spot instances, but its `price` is that of on-demand ones
# - Auto Scaling group eks-arm-2026-5ac6f1d2: it has no node, so its `resources` are estimates. Ostler learns the real ones from its first node
# - Auto Scaling group eks-system-2026-5ac6f1d2: it has no node, so its `resources` are estimates. Ostler learns the real ones from its first node
# - Beyond Cluster Autoscaler's documented IAM policy, Ostler needs autoscaling:SetInstanceProtection, ec2:CreateTags, ec2:DescribeInstances, ec2:DescribeInstanceStatus, ec2:DescribeSpotInstanceRequests. It also needs eks:DescribeNodegroup, which some roles lack. Grant these before the switch; docs/providers/aws.md has the policy
# - Unlike Cluster Autoscaler, Ostler lets Jobs finish. See `scale_down.let_jobs_finish`
workloads:
  cluster:
    cluster_autoscaler: {name: autoscaler, namespace: kube-system}
    expander: priority
    kind: kubernetes
    pools:
      arm-2026:
        instance_type: m7g.large
        labels:
          eks.amazonaws.com/capacityType: SPOT
          eks.amazonaws.com/nodegroup: arm-2026
          kubernetes.io/arch: arm64
          topology.kubernetes.io/zone: us-west-2a
        max: 5
        min: 0
        price: 0.0816
        priority: 50
        provider: aws
        resources: {cpu: "1930m", ephemeral-storage: "72704Mi", memory: "8028Mi", pods: 29}
        template: {allow_unprotected: true, auto_scaling_group: eks-arm-2026-5ac6f1d2}
      system-2026:
        instance_type: m6i.large
        labels:
          eks.amazonaws.com/capacityType: ON_DEMAND
          eks.amazonaws.com/nodegroup: system-2026
          kubernetes.io/arch: amd64
          topology.kubernetes.io/zone: us-west-2a
        max: 5
        min: 0
        price: 0.096
        priority: 10
        provider: aws
        resources: {cpu: "1930m", ephemeral-storage: "17408Mi", example.com/seat: 2, memory: "8028Mi", pods: 29}
        template: {allow_unprotected: true, auto_scaling_group: eks-system-2026-5ac6f1d2}
    scale_down:
      budgets: {all: {nodes: 10}, drains: {nodes: 1, reasons: [underused]}}
      consolidate: false
      delay_after_add: "10min"
      max_unready: 45
      ok_unready: 3
      unneeded: "10min"
providers:
  aws: {region: us-west-2, type: aws}
