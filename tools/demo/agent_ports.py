"""Prints options of `ray start` that give each of a node's agents a free port.

Without them the raylet waits for the agents to choose, and aborts after 15 seconds. On a busy machine they need longer.
"""

import socket

OPTIONS = ("dashboard-agent-grpc-port", "dashboard-agent-listen-port", "metrics-export-port", "runtime-env-agent-port")

# All stay open until the end, so that no port is given twice.
sockets = {option: socket.create_server(("127.0.0.1", 0)) for option in OPTIONS}
print(*(f"--{option}={bound.getsockname()[1]}" for option, bound in sockets.items()))
