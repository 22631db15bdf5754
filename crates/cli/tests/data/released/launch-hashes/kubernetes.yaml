# Each provider that launches Kubernetes nodes, with each way to describe a pool.
workloads:
  cluster:
    kind: kubernetes
    pools:
      kwok-defaults: {provider: kwok, max: 1, resources: {cpu: 2, memory: 8Gi}}
      kwok:
        provider: kwok
        max: 1
        instance_type: m6i.large
        resources: {cpu: 1900m, memory: 7.5Gi, pods: 29, ephemeral-storage: 20G, nvidia.com/gpu: 1}
        labels: {team: a, topology.kubernetes.io/zone: us-east-1a}
        taints: ["team=a:NoSchedule", "slow:PreferNoSchedule", "batch=true:NoExecute"]
        startup_taints: ["cni.example/not-ready:NoExecute"]
        template: {boot: 30s, startup: 5s, stop: 2s, allocatable: {cpu: 1800m}}
      kwok-offerings:
        provider: kwok
        max: 2
        labels: {team: b}
        taints: ["team=b:NoSchedule"]
        template: {boot: 10s}
        offerings:
          small: {resources: {cpu: 2, memory: 8Gi}}
          large:
            instance_type: m6i.2xlarge
            resources: {cpu: 8, memory: 32Gi}
            labels: {size: large}
            taints: ["large:NoExecute"]
            template: {boot: 20s}
      kwok-requirements:
        provider: kwok
        max: 2
        taints: ["slow:PreferNoSchedule"]
        requirements:
          - {key: node.kubernetes.io/instance-type, operator: In, values: [m6i.large, c7g.xlarge]}
          - {key: kubernetes.io/arch, operator: In, values: [amd64, arm64]}
          - {key: topology.kubernetes.io/zone, operator: In, values: [us-east-1a]}
          - {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}
      nodeclaims:
        provider: nodeclaims
        max: 1
        instance_type: m6i.large
        resources: {cpu: 1930m, memory: 7Gi}
        labels: {team: a}
        taints: ["team=a:NoSchedule", "slow:PreferNoSchedule", "batch=true:NoExecute"]
        startup_taints: ["cni.example/not-ready:NoExecute"]
        template:
          node_class: {group: karpenter.k8s.aws, kind: EC2NodeClass, name: default}
          node_pool: {name: general, hash: "123", hash_version: v3, renew_drifted: false}
          requirements: [{key: karpenter.k8s.aws/instance-hypervisor, operator: In, values: [nitro]}]
          termination_grace_period: 1h
          annotations: {example.com/owner: a}
      nodeclaims-requirements:
        provider: nodeclaims
        max: 2
        kubelet: {pods_per_core: 10}
        requirements:
          - {key: node.kubernetes.io/instance-type, operator: In, values: [m6i.large, g5.xlarge]}
          - {key: topology.kubernetes.io/zone, operator: In, values: [us-east-1a]}
          - {key: karpenter.sh/capacity-type, operator: In, values: [on-demand, spot]}
          - {key: example.com/tier, operator: In, values: [gold, silver]}
        template: {node_class: {group: karpenter.k8s.aws, kind: EC2NodeClass, name: default}}
      aws-offerings:
        provider: aws
        max: 2
        taints: ["team=a:NoSchedule"]
        template: {launch_template: "nodes:3"}
        offerings:
          small: {instance_type: m6i.large, resources: {cpu: 2, memory: 7Gi}}
          large: {instance_type: m6i.xlarge, resources: {cpu: 4, memory: 14Gi}, template: {launch_template: large}}
      aws-group:
        provider: aws
        max: 1
        resources: {cpu: 2, memory: 7Gi}
        template: {auto_scaling_group: nodes, allow_unprotected: true}
      machine-deployment: {provider: cluster-api, max: 1, resources: {cpu: 2}, template: {machine_deployment: general}}
      machine-set: {provider: cluster-api, max: 1, resources: {cpu: 2}, template: {machine_set: general-a}}
      machine-selector: {provider: cluster-api, max: 1, resources: {cpu: 2}, template: {selector: tier=web}}
      externalgrpc: {provider: externalgrpc, max: 1, resources: {cpu: 2}, template: {group: general}}

providers:
  aws: {type: aws, region: us-east-1, launch_template: nodes}
  cluster-api: {type: cluster-api, namespace: clusters, cluster: prod}
  externalgrpc: {type: externalgrpc, address: "127.0.0.1:8086"}
  kwok: {type: kwok}
  nodeclaims: {type: nodeclaims}
