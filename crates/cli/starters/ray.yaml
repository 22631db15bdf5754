# Scales a Ray cluster whose workers are processes on this host.
#
#   ray get-auth-token --generate >/dev/null    # Ray 2.61 and later need a token
#   RAY_enable_autoscaler_v2=1 RAY_max_resource_shapes_per_load_report=-1 \
#     ray start --head --port=6379 --num-cpus=0 --no-monitor
#   ostler run -f ostler.yaml
#   ostler down -f ostler.yaml      # afterwards, to stop the workers
#
# If you have a cluster file for `ray up`, you do not need this one: `ostler run --ray cluster.yaml`.
workloads:
  cluster:
    kind: ray
    address: 127.0.0.1:6379
    policy:
      head_pool: head
      max_workers: 4
      idle_timeout: 1min
    pools:
      head: {provider: here, resources: {CPU: 0}, max: 0}
      small: {provider: here, resources: {CPU: 1}, min: 0, max: 4}

providers:
  # docs/providers/README.md lists the providers of real machines.
  here:
    type: process
    # Starts one worker in the foreground. Ostler sets the variables from the worker's pool.
    command: >-
      exec ray start --block --address="$RAY_ADDRESS" --temp-dir="/tmp/ray/$OSTLER_INSTANCE_ID"
      --num-cpus="$OSTLER_NUM_CPUS" --num-gpus="$OSTLER_NUM_GPUS" --resources="$OSTLER_RESOURCES"

# To allow `ostler pause`, `drain`, `protect` and `cap`, create a token and name it here:
#   (umask 077; openssl rand -hex 32 > admin-token)
# api: {admin_token_file: admin-token}
