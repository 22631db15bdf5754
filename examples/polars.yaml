# The scaling service of a Polars cluster whose workers are processes on this host:
#
#   ostler run -f examples/polars.yaml
#
# Configure the scheduler with one of these, `enabled = true` under [scaling], and `default_workers_per_query` under [scheduler]:
#
#   [scaling.rest]                          [scaling.grpc]
#   uri = "http://127.0.0.1:4001"           uri = "http://127.0.0.1:4002"
#
# Editors: yaml-language-server: $schema=../docs/reference/ostler.schema.json
workloads:
  analytics:
    kind: polars
    rest: {listen: 127.0.0.1:4001}
    grpc: {listen: 127.0.0.1:4002}
    ready:
      probe: command
      command: test -s "${TMPDIR:-/tmp}/ostler-polars/$OSTLER_INSTANCE_ID"
      interval: 500ms
    pools:
      worker:
        provider: here
        min: 0
        max: 8

providers:
  here:
    type: process
    stop_grace: 5s
    # Starts one worker. This placeholder listens on a port, and writes the port to a file when it is ready. Replace it with
    # the command that starts a Polars node. The node reads its name from the same variable, PC_CUBLET__instance_id.
    command: |
      exec python3 -c '
      import os, signal, socket, sys
      where = os.path.join(os.environ.get("TMPDIR", "/tmp"), "ostler-polars")
      mark = os.path.join(where, os.environ["PC_CUBLET__instance_id"])
      os.makedirs(where, exist_ok=True)
      def stop(*_):
          os.unlink(mark)
          sys.exit(0)
      signal.signal(signal.SIGTERM, stop)
      server = socket.create_server(("127.0.0.1", 0))
      print(server.getsockname()[1], file=open(mark, "w"), flush=True)
      while True:
          server.accept()[0].close()
      '

api:
  listen: 127.0.0.1:8270
