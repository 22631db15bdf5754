# Converted from Cluster Autoscaler. Check this file with `ostler check --live`, and try it with `ostler savings -f`.
# docs/guides/cluster-autoscaler.md shows how to switch with `ostler handover`, and how to go back.
#
# Not converted, or not exactly:
# - Auto Scaling group eksctl-shop-nodegroup-spot-NodeGroup-1A2B3C: it launches spot instances, but its `price` is that of on-demand ones
# - Auto Scaling group eksctl-shop-nodegroup-spot-NodeGroup-1A2B3C: it has no node, so its `resources` are estimates. Ostler learns the real ones from its first node
# - Auto Scaling group eksctl-shop-nodegroup-spot-NodeGroup-1A2B3C: AWS chooses among its zones, so a pod that needs one zone may take several launches. Use a group for each zone
# - Beyond Cluster Autoscaler's documented IAM policy, Ostler needs autoscaling:SetInstanceProtection, ec2:CreateTags, ec2:DescribeInstances, ec2:DescribeInstanceStatus, ec2:DescribeSpotInstanceRequests. Grant these before the switch; docs/providers/aws.md has the policy
# - Unlike Cluster Autoscaler, Ostler lets Jobs finish. See `scale_down.let_jobs_finish`
workloads:
  cluster:
    cluster_autoscaler: {name: autoscaler, namespace: kube-system}
    expander: least-waste
    kind: kubernetes
    pools:
      spot:
        labels: {kubernetes.io/arch: amd64, lifecycle: spot}
        max: 5
        min: 0
        price: 0.192
        provider: aws
        resources: {cpu: "3920m", ephemeral-storage: "81920Mi", memory: "8028Mi", pods: 58}
        taints: ["spot=true:PreferNoSchedule"]
        template: {allow_unprotected: true, auto_scaling_group: eksctl-shop-nodegroup-spot-NodeGroup-1A2B3C}
    scale_down:
      budgets: {all: {nodes: 10}, drains: {nodes: 1, reasons: [underused]}}
      consolidate: false
      delay_after_add: "10min"
      local_storage: true
      max_unready: 45
      ok_unready: 3
      unneeded: "10min"
providers:
  aws: {region: us-west-2, type: aws}
