# Converted from Cluster Autoscaler. Check this file with `ostler check --live`, and try it with `ostler savings -f`.
# docs/guides/cluster-autoscaler.md shows how to switch with `ostler handover`, and how to go back.
#
# Not converted, or not exactly:
# - --skip-nodes-with-system-pods has no counterpart: Ostler moves pods of kube-system too. To keep one, annotate it with `safe-to-evict: "false"`
# - Auto Scaling group workers: it has no node, so its `resources` are estimates. Ostler learns the real ones from its first node
# - Beyond Cluster Autoscaler's documented IAM policy, Ostler needs autoscaling:SetInstanceProtection, ec2:CreateTags, ec2:DescribeInstances, ec2:DescribeInstanceStatus, ec2:DescribeSpotInstanceRequests. Grant these before the switch; docs/providers/aws.md has the policy
# - Unlike Cluster Autoscaler, Ostler lets Jobs finish. See `scale_down.let_jobs_finish`
workloads:
  cluster:
    cluster_autoscaler: {name: autoscaler, namespace: kube-system}
    expander: least-waste
    kind: kubernetes
    limits: {resources: {cpu: 64, memory: "512Gi"}}
    max_nodes: 9
    pools:
      workers:
        instance_type: r5.large
        labels: {kubernetes.io/arch: amd64, topology.kubernetes.io/zone: us-west-2a}
        max: 10
        min: 1
        price: 0.126
        provider: aws
        resources: {cpu: "1930m", ephemeral-storage: "45056Mi", memory: "16056Mi", pods: 29}
        template: {allow_unprotected: true, auto_scaling_group: workers}
    scale_down:
      budgets: {all: {nodes: 10}, drains: {nodes: 1, reasons: [underused]}}
      consolidate: false
      delay_after_add: "10min"
      max_unready: 45
      ok_unready: 3
      unneeded: "10min"
providers:
  aws: {region: us-west-2, type: aws}
