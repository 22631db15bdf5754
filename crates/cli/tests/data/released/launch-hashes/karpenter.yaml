apiVersion: karpenter.sh/v1
kind: NodePool
metadata:
  name: general
  annotations: {karpenter.sh/nodepool-hash: "123", karpenter.sh/nodepool-hash-version: v3}
spec:
  weight: 10
  limits: {cpu: "100"}
  disruption:
    consolidationPolicy: WhenEmptyOrUnderutilized
    consolidateAfter: 1m
    budgets: [{nodes: "0", reasons: [Drifted]}]
  template:
    metadata:
      labels: {team: a}
      annotations: {example.com/owner: a}
    spec:
      nodeClassRef: {group: karpenter.k8s.aws, kind: EC2NodeClass, name: default}
      expireAfter: 720h
      terminationGracePeriod: 1h
      taints:
        - {key: team, value: a, effect: NoSchedule}
        - {key: slow, effect: PreferNoSchedule}
        - {key: batch, value: "true", effect: NoExecute}
      startupTaints: [{key: cni.example/not-ready, effect: NoExecute}]
      requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m6i.large, c6i.xlarge]}
        - {key: topology.kubernetes.io/zone, operator: In, values: [us-east-1a]}
        - {key: karpenter.sh/capacity-type, operator: In, values: [on-demand, spot]}
        - {key: karpenter.k8s.aws/instance-hypervisor, operator: In, values: [nitro]}
---
apiVersion: karpenter.sh/v1
kind: NodePool
metadata: {name: defaults}
spec:
  template:
    spec:
      nodeClassRef: {group: karpenter.k8s.aws, kind: EC2NodeClass, name: default}
      requirements:
        - {key: node.kubernetes.io/instance-type, operator: In, values: [m6i.large]}
        - {key: topology.kubernetes.io/zone, operator: In, values: [us-east-1a]}
---
apiVersion: karpenter.k8s.aws/v1
kind: EC2NodeClass
metadata: {name: default}
spec:
  role: nodes
  amiSelectorTerms: [{alias: al2023@latest}]
  kubelet: {maxPods: 58, systemReserved: {cpu: 100m, memory: 100Mi}}
  blockDeviceMappings: [{deviceName: /dev/xvda, ebs: {volumeSize: 100Gi}}]
