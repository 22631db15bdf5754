"""A node provider for Ray's own autoscaler whose machines are processes, like those of `ostler-process`."""

import os
import signal
import subprocess
import uuid

from latency_provider import NotingProvider

RUNNING: dict[str, subprocess.Popen[bytes]] = {}


class ProcessProvider(NotingProvider):
    def create_node(self, _node_config: object, tags: dict[str, str], count: int) -> None:
        for _ in range(count):
            name = uuid.uuid4().hex
            identity = {"RAY_CLOUD_INSTANCE_ID": name, "RAY_NODE_TYPE_NAME": tags["ray-user-node-type"]}
            command = ["sh", "-c", self.provider_config["command"]]
            # A session of its own would get a larger share of the cores than Ostler's workers do.
            RUNNING[name] = subprocess.Popen(command, env=os.environ | identity, process_group=0)
            self.nodes[name] = dict(tags)

    def terminate_node(self, node_id: str) -> None:
        self.nodes.pop(node_id, None)
        if process := RUNNING.pop(node_id, None):
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
