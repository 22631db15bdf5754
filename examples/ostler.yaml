# The Ray cluster of ray-local.yaml in Ostler's own format, which also configures Kubernetes and Polars:
#
#   ostler run -f examples/ostler.yaml
#
# Editors: yaml-language-server: $schema=../docs/reference/ostler.schema.json
workloads:
  example:
    kind: ray
    address: 127.0.0.1:6379
    policy:
      head_pool: head
      max_workers: 8
      idle_timeout: 1min
    pools:
      head:
        provider: here
        resources: {CPU: 0}
        max: 0
      small:
        provider: here
        resources: {CPU: 1}
        max: 8
      large:
        provider: here
        resources: {CPU: 4, memory: 2000000000}
        labels: {size: large}
        max: 2
        idle_timeout: 5min

providers:
  here:
    type: process
    command: >-
      exec ray start --block --address="$RAY_ADDRESS" --temp-dir="/tmp/ray/$OSTLER_INSTANCE_ID"
      --num-cpus="$OSTLER_NUM_CPUS" --num-gpus="$OSTLER_NUM_GPUS" --resources="$OSTLER_RESOURCES"
      ${OSTLER_MEMORY:+--memory="$OSTLER_MEMORY"}
      ${OSTLER_OBJECT_STORE_MEMORY:+--object-store-memory="$OSTLER_OBJECT_STORE_MEMORY"}
      ${OSTLER_LABELS:+--labels="$OSTLER_LABELS"}
    stop_grace: 10s

store:
  journal_entries: 100000

api:
  listen: 127.0.0.1:8270
