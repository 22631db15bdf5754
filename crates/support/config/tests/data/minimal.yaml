cluster_name: small
max_workers: 4
provider:
  type: ostler-process
  command: ray start --address=$RAY_ADDRESS --block
available_node_types:
  head:
    resources: {CPU: 0}
  worker:
    resources: {CPU: 2}
    min_workers: 1
    max_workers: 4
head_node_type: head
