# The scaling service of a Polars cluster whose workers are processes on this host.
#
#   ostler run -f ostler.yaml
#   curl -H 'content-type: application/json' -d '{"amount": 2}' http://127.0.0.1:4001/scale_to
#   ostler down -f ostler.yaml      # afterwards, to stop the workers
#
# To let your scheduler send these requests, set `enabled = true` under [scaling], and `uri = "http://127.0.0.1:4001"`
# under [scaling.rest].
workloads:
  analytics:
    kind: polars
    rest: {listen: 127.0.0.1:4001}
    # A worker counts as available once this command succeeds. Replace it with a real check.
    ready: {probe: command, command: "true"}
    pools:
      worker: {provider: here, min: 0, max: 4}

providers:
  # docs/providers/README.md lists the providers of real machines.
  here:
    type: process
    # Replace this with the command that starts a Polars worker in the foreground.
    # The worker reads its name from PC_CUBLET__instance_id, which Ostler sets.
    command: exec sleep infinity

# To allow `ostler pause`, `protect` and `cap`, create a token and name it here:
#   (umask 077; openssl rand -hex 32 > admin-token)
# api: {admin_token_file: admin-token}
