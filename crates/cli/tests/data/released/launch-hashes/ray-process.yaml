# A Ray cluster file whose workers are processes.
cluster_name: laptop
max_workers: 4
provider: {type: ostler-process, command: ray start --block, user: nobody, environment: {TEAM: a}}
initialization_commands: [mkdir -p /opt/app]
setup_commands: [pip install numpy]
head_setup_commands: [pip install boto3]
worker_setup_commands: [pip install pandas]
head_start_ray_commands: [ray start --head]
worker_start_ray_commands: ["ray start --address=$RAY_HEAD_IP:6379"]
head_node_type: head
available_node_types:
  head: {resources: {CPU: 0}, node_config: {}}
  small: {max_workers: 2, resources: {CPU: 1}, node_config: {}}
  large:
    max_workers: 2
    resources: {CPU: 4}
    node_config: {command: [ray, start, --block, --num-cpus=4], environment: {MODE: large}}
    initialization_commands: [mkdir -p /opt/large]
    worker_setup_commands: [pip install torch]
