# Converted from Cluster Autoscaler. Check this file with `ostler check --live`, and try it with `ostler savings -f`.
# docs/guides/cluster-autoscaler.md shows how to switch with `ostler handover`, and how to go back.
#
# Not converted, or not exactly:
# - --expander=random has become `expander: cost`
# - --scale-down-utilization-threshold is left out, because it is `70`, but must be a share from 0 to 1, such as `0.5` for 50%
# - --skip-nodes-with-system-pods has no counterpart: Ostler moves pods of kube-system too. To keep one, annotate it with `safe-to-evict: "false"`
# - --gpu-total is left out, because Ostler has no exact counterpart
# - Auto Scaling group batch: it has no node, so its `resources` are estimates. Ostler learns the real ones from its first node
# - Auto Scaling group batch: the tag k8s.io/cluster-autoscaler/node-template/taint/broken is left out, because `yes` is not VALUE:Effect
# - Auto Scaling group batch: the tag k8s.io/cluster-autoscaler/node-template/autoscaling-options/ignoredaemonsetsutilization is left out, because a pool has no such setting
# - Beyond Cluster Autoscaler's documented IAM policy, Ostler needs autoscaling:SetInstanceProtection, ec2:CreateTags, ec2:DescribeInstances, ec2:DescribeInstanceStatus, ec2:DescribeSpotInstanceRequests. Grant these before the switch; docs/providers/aws.md has the policy
# - Unlike Cluster Autoscaler, Ostler lets Jobs finish. See `scale_down.let_jobs_finish`
workloads:
  cluster:
    cluster_autoscaler: {name: autoscaler, namespace: kube-system}
    drain: {timeout: "2min"}
    expander: cost
    expendable_below: -1
    kind: kubernetes
    pools:
      batch:
        instance_type: g4dn.xlarge
        labels: {kubernetes.io/arch: amd64, topology.kubernetes.io/zone: us-west-2a}
        max: 5
        min: 0
        price: 0.526
        provider: aws
        resources: {cpu: "3920m", ephemeral-storage: "183296Mi", memory: "16056Mi", nvidia.com/gpu: 1, pods: 29}
        scale_down: {unneeded: "2min", utilization_threshold: 30}
        startup_taints: ["node.cilium.io/agent-not-ready=true:NoExecute"]
        template: {allow_unprotected: true, auto_scaling_group: batch}
    scale_down:
      budgets: {all: {nodes: 10}, drains: {nodes: 1, reasons: [underused]}}
      consolidate: false
      delay_after_add: "10min"
      max_unready: 45
      ok_unready: 3
      unneeded: "10min"
providers:
  aws: {region: us-west-2, type: aws}
