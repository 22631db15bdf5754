# A Ray cluster file with one of Ray's node providers. One node type replaces the cluster's commands with its own.
cluster_name: train
max_workers: 4
provider:
  type: aws
  region: us-east-1
  cache_stopped_nodes: false
  ostler: {consolidate: true}
auth: {ssh_user: ubuntu}
docker: {image: "rayproject/ray:2.60.0", container_name: ray}
file_mounts: {/opt/app: /srv/app}
cluster_synced_files: [/srv/data]
rsync_exclude: ["*.log"]
rsync_filter: [.gitignore]
initialization_commands: [mkdir -p /opt/app]
setup_commands: [pip install numpy]
head_setup_commands: [pip install boto3]
worker_setup_commands: [pip install pandas]
head_start_ray_commands: [ray start --head]
worker_start_ray_commands: ["ray start --address=$RAY_HEAD_IP:6379"]
head_node_type: head
available_node_types:
  head:
    resources: {CPU: 0}
    node_config: {InstanceType: m6i.large}
  cpu:
    max_workers: 2
    resources: {CPU: 2}
    node_config: {InstanceType: m6i.large, InstanceMarketOptions: {MarketType: spot}}
  gpu:
    max_workers: 2
    resources: {CPU: 4, GPU: 1}
    node_config: {InstanceType: g5.xlarge}
    docker: {worker_image: "rayproject/ray:2.60.0-gpu"}
    initialization_commands: [nvidia-smi]
    worker_setup_commands: [pip install torch]
