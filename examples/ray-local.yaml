# A Ray cluster whose workers are processes on this machine. Start a head, then Ostler, then any Ray program:
#
#   ray get-auth-token --generate >/dev/null    # Ray 2.61 and later need a token
#   RAY_enable_autoscaler_v2=1 RAY_max_resource_shapes_per_load_report=-1 \
#     ray start --head --port=6379 --num-cpus=0 --no-monitor
#   ostler run --ray examples/ray-local.yaml
#
# To stop the workers: ostler down --ray examples/ray-local.yaml
#
# This is one of Ray's own cluster files. Only the provider's `type` and `command` are specific to Ostler.
cluster_name: example
max_workers: 8
idle_timeout_minutes: 1

provider:
  type: ostler-process
  # Starts one worker, in the foreground. Ostler sets the variables from the node type below. Workers on the same
  # machine need separate temporary directories, and separate ports for their agents.
  command: >-
    exec ray start --block --address="$RAY_ADDRESS" --temp-dir="/tmp/ray/$OSTLER_INSTANCE_ID"
    --dashboard-agent-listen-port=0
    --num-cpus="$OSTLER_NUM_CPUS" --num-gpus="$OSTLER_NUM_GPUS" --resources="$OSTLER_RESOURCES"
    ${OSTLER_MEMORY:+--memory="$OSTLER_MEMORY"}
    ${OSTLER_OBJECT_STORE_MEMORY:+--object-store-memory="$OSTLER_OBJECT_STORE_MEMORY"}
    ${OSTLER_LABELS:+--labels="$OSTLER_LABELS"}

head_node_type: head
available_node_types:
  head:
    resources: {CPU: 0}
    node_config: {}
  small:
    resources: {CPU: 1}
    max_workers: 8
    node_config: {}
  large:
    resources: {CPU: 4, memory: 2000000000}
    labels: {size: large}
    max_workers: 2
    node_config: {}
