# Each provider that launches workers of Ray or Polars, with all of its settings that are part of the launch hash.
workloads:
  train:
    kind: ray
    address: 127.0.0.1:6379
    pools:
      aws-defaults: {provider: aws, max: 1, instance_type: m6i.large}
      aws:
        provider: aws
        max: 1
        template:
          image: ami-0fedcba9876543210
          instance_types: [g5.xlarge]
          capacity_types: [spot, on-demand]
          subnets: [subnet-0bbb]
          user_data: "#!/bin/sh\necho \"größer\"\n"
          environment: {MODE: gpu}
          parameters: {EbsOptimized: true}
      aws-requirements:
        provider: aws
        max: 2
        requirements:
          - {key: node.kubernetes.io/instance-type, operator: In, values: [m6i.large, c6i.xlarge]}
          - {key: karpenter.sh/capacity-type, operator: In, values: [on-demand]}
      exec:
        provider: exec
        max: 1
        resources: {CPU: 1}
        template: {text: "12", whole: 12, negative: -1, fraction: 0.5, flag: true, nothing: null, list: [b, a], map: {}}
      webhook: {provider: webhook, max: 1, resources: {CPU: 1}, template: {image: worker-12}}
      process-defaults: {provider: process-defaults, max: 1, resources: {CPU: 1}}
      process:
        provider: process
        max: 1
        resources: {CPU: 1}
        template: {command: ray start --block, environment: {MODE: small}}
      ray:
        provider: ray
        max: 1
        resources: {CPU: 2}
        template:
          node_config: {InstanceType: m6i.large}
          docker: {image: "rayproject/ray:2.60.0", container_name: ray}
          start_commands: ["ray start --address=$RAY_HEAD_IP:6379"]
      slurm:
        provider: slurm
        max: 1
        resources: {CPU: 16}
        template: {partitions: [gpu], options: [--gres=gpu:1]}
      ssh:
        provider: ssh
        max: 1
        resources: {CPU: 32}
        template:
          hosts: [worker-1.example]
          priority: 10
          file_mounts: {/opt/app: /srv/app}
          cluster_synced_files: [/srv/data]
          rsync_exclude: ["*.log"]
          rsync_filter: [.gitignore]
          initialization_commands: [mkdir -p /opt/app]
          setup_commands: [pip install ray]
          start_commands: ["ray start --address=$RAY_HEAD_IP:6379"]
  kuberay:
    kind: ray
    address: 127.0.0.1:6380
    pools:
      workers: {provider: kuberay, max: 1, resources: {CPU: 1}}
  queries:
    kind: polars
    rest: {listen: "127.0.0.1:4001"}
    pools:
      deployment: {provider: pods, max: 1, template: {deployment: polars-worker}}
      pod:
        provider: pods
        max: 1
        template:
          pod:
            metadata: {labels: {app: polars}}
            spec: {containers: [{name: worker, image: polars, resources: {requests: {cpu: 1.5, memory: 4Gi}}}]}

providers:
  aws:
    type: aws
    region: us-east-1
    image: ami-0123456789abcdef0
    launch_template: "workers:3"
    subnets: [subnet-0aaa]
    user_data: |
      #!/bin/sh
      exec ray start --address=$RAY_ADDRESS --block
    environment: {TEAM: a}
    parameters: {SecurityGroupId: [sg-0123], BlockDeviceMapping: [{DeviceName: /dev/xvda, Ebs: {VolumeSize: 100}}]}
  exec: {type: exec, command: ./machines.sh}
  kuberay: {type: kuberay, cluster: train}
  pods: {type: pods, namespace: polars}
  process: {type: process, command: [ray, start, --block], user: nobody, environment: {TEAM: a}}
  process-defaults: {type: process, command: ray start --block}
  ray: {type: ray, provider: {type: aws, region: us-east-1, cache_stopped_nodes: false}}
  slurm:
    type: slurm
    command: ray start --address=$RAY_ADDRESS --block
    partitions: [short, long]
    options: [--account=physics, "--time=8:00:00"]
    environment: {TEAM: a}
  ssh: {type: ssh, hosts: [worker-1.example, worker-2.example], user: ubuntu}
  webhook: {type: webhook, url: "https://machines.example.com/ostler"}
