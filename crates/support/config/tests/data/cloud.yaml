# As for a cloud: everything in it is read, and the provider is refused.
cluster_name: nightly
max_workers: 8
upscaling_speed: 1.0
docker:
  image: rayproject/ray:latest
  container_name: ray_container
  pull_before_run: True
  run_options: ["--ulimit nofile=65536:65536"]
idle_timeout_minutes: 10
provider:
  type: aws
  region: eu-central-1
  availability_zone: eu-central-1a,eu-central-1b
  cache_stopped_nodes: False
  security_group: {GroupName: ray}
auth:
  ssh_user: ubuntu
  ssh_private_key: ~/.ssh/nightly.pem
available_node_types:
  ray.head.default:
    resources: {}
    node_config:
      InstanceType: m5.large
      BlockDeviceMappings:
        - DeviceName: /dev/sda1
          Ebs: {VolumeSize: 140, VolumeType: gp3}
  ray.worker.spot:
    min_workers: 0
    max_workers: 8
    resources: {CPU: 8, GPU: 1}
    node_config:
      InstanceType: g4dn.2xlarge
      InstanceMarketOptions: {MarketType: spot}
    docker:
      worker_image: rayproject/ray:latest-gpu
head_node_type: ray.head.default
file_mounts: {"/data": "./data"}
cluster_synced_files: []
file_mounts_sync_continuously: False
rsync_exclude: ["**/.git"]
rsync_filter: [".gitignore"]
initialization_commands: []
setup_commands:
  - >-
      (stat $HOME/env &> /dev/null &&
      echo 'export PATH="$HOME/env/bin:$PATH"' >> ~/.bashrc) || true
head_setup_commands: []
worker_setup_commands: []
head_start_ray_commands:
  - ray stop
  - ulimit -n 65536; ray start --head --port=6379 --autoscaling-config=~/ray_bootstrap_config.yaml
worker_start_ray_commands:
  - ray stop
  - ulimit -n 65536; ray start --address=$RAY_HEAD_IP:6379
