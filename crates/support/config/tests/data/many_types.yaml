# Several node types that share most of what they are, by YAML's own means.
cluster_name: vision-team
max_workers: 40
upscaling_speed: 2.5
idle_timeout_minutes: 0.5

provider:
  type: ostler-process
  command: [ray, start, --address=127.0.0.1:6379, --block]
  environment: {RAY_BACKEND_LOG_LEVEL: warning}
  stop_grace_s: 2.5
  state_dir: machines
  disable_launch_config_check: false

available_node_types:
  head.default:
    resources: {}
    node_config: {}
  cpu.small: &small
    resources: {CPU: 4, memory: 17179869184}
    labels: {ray.io/market-type: spot, team: vision}
    min_workers: 1
    max_workers: 20
    node_config: {}
  cpu.large:
    <<: *small
    resources: {CPU: 32, memory: 137438953472, "custom resource": 0.25}
    min_workers: 0
    priority: -5
    idle_timeout_s: 90
  gpu:
    <<: *small
    resources: {CPU: 16, GPU: 4, accelerator_type:A100: 1}
    max_workers: 2
    idle_timeout_s: null
    node_config:
      command: exec ray start --address=127.0.0.1:6379 --num-gpus=4 --block
      environment: {CUDA_VISIBLE_DEVICES: ""}
    worker_setup_commands: [nvidia-smi]

head_node_type: head.default

setup_commands:
  - pip install vision-tools
head_setup_commands: []
worker_start_ray_commands:
  - ray stop
  - ray start --address=$RAY_HEAD_IP:6379
