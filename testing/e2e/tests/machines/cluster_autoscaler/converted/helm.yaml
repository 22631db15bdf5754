# Converted from Cluster Autoscaler. Check this file with `ostler check --live`, and try it with `ostler savings -f`.
# docs/guides/cluster-autoscaler.md shows how to switch with `ostler handover`, and how to go back.
#
# Not converted, or not exactly:
# - --skip-nodes-with-system-pods has no counterpart: Ostler moves pods of kube-system too. To keep one, annotate it with `safe-to-evict: "false"`
# - Auto Scaling group helm-general: it has no node, so its `resources` are estimates. Ostler learns the real ones from its first node
# - Auto Scaling group eks-gpu-5ac6f1d2: it has no node, so its `resources` are estimates. Ostler learns the real ones from its first node
# - Beyond Cluster Autoscaler's documented IAM policy, Ostler needs autoscaling:SetInstanceProtection, ec2:CreateTags, ec2:DescribeInstances, ec2:DescribeInstanceStatus, ec2:DescribeSpotInstanceRequests. It also needs eks:DescribeNodegroup, which some roles lack. Grant these before the switch; docs/providers/aws.md has the policy
# - Unlike Cluster Autoscaler, Ostler lets Jobs finish. See `scale_down.let_jobs_finish`
workloads:
  cluster:
    cluster_autoscaler: {name: autoscaler, namespace: kube-system}
    expander: least-waste
    kind: kubernetes
    pools:
      gpu:
        instance_type: g5.xlarge
        labels:
          eks.amazonaws.com/capacityType: ON_DEMAND
          eks.amazonaws.com/nodegroup: gpu
          kubernetes.io/arch: amd64
          role: gpu
          topology.kubernetes.io/zone: us-west-2a
        max: 5
        min: 0
        price: 1.006
        provider: aws
        resources: {cpu: "3920m", ephemeral-storage: "17408Mi", memory: "16056Mi", nvidia.com/gpu: 1, pods: 58}
        taints: ["nvidia.com/gpu=true:NoSchedule"]
        template: {allow_unprotected: true, auto_scaling_group: eks-gpu-5ac6f1d2}
      helm-general:
        instance_type: m5.xlarge
        labels: {kubernetes.io/arch: amd64, topology.kubernetes.io/zone: us-west-2a}
        max: 5
        min: 0
        price: 0.192
        provider: aws
        resources: {cpu: "3920m", ephemeral-storage: "17408Mi", memory: "16056Mi", pods: 58}
        template: {allow_unprotected: true, auto_scaling_group: helm-general}
    scale_down:
      budgets: {all: {nodes: 10}, drains: {nodes: 1, reasons: [underused]}}
      consolidate: false
      delay_after_add: "0s"
      max_unready: 45
      ok_unready: 3
      unneeded: "2s"
providers:
  aws: {region: us-west-2, type: aws}
