"""A node provider as people write them for Ray: machines are hosts from a list, what is known of them is in a file, and it misbehaves on order."""
import fcntl
import json
import os
import signal
import subprocess
import time

from ray.autoscaler.node_launch_exception import NodeLaunchException
from ray.autoscaler.node_provider import NodeProvider


class Nodes(NodeProvider):
    def __init__(self, provider_config, cluster_name):
        super().__init__(provider_config, cluster_name)
        self.file = provider_config["file"]
        self.hosts = provider_config["hosts"]
        print("a node provider prints what it likes")

    def change(self, what):
        with open(self.file + ".lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            nodes = json.load(open(self.file)) if os.path.exists(self.file) else {}
            result = what(nodes)
            with open(self.file + ".new", "w") as new:
                json.dump(nodes, new)
            os.rename(self.file + ".new", self.file)
            return result

    def once(self, trouble):
        """True the first time."""
        try:
            os.close(os.open(f"{self.file}.{trouble}", os.O_CREAT | os.O_EXCL))
            return True
        except FileExistsError:
            return False

    def disturbance(self):
        file = self.file + ".disturbance"
        return open(file).read() if os.path.exists(file) else ""

    def non_terminated_nodes(self, tag_filters):
        matches = lambda tags: all(tags.get(key) == value for key, value in tag_filters.items())
        if self.disturbance() == "Noise":
            subprocess.run(["printf", "Welcome"])
        if self.disturbance() == "EmptyListing":
            return []
        return self.change(lambda nodes: [id for id, node in nodes.items() if matches(node["tags"])])

    def is_running(self, node_id):
        return self.change(lambda nodes: node_id in nodes)

    def is_terminated(self, node_id):
        return not self.is_running(node_id)

    def node_tags(self, node_id):
        return self.change(lambda nodes: nodes[node_id]["tags"])

    def set_node_tags(self, node_id, tags):
        self.change(lambda nodes: nodes[node_id]["tags"].update(tags))

    def internal_ip(self, node_id):
        return self.change(lambda nodes: nodes[node_id]["host"])

    def external_ip(self, node_id):
        return self.internal_ip(node_id).split(":")[0]

    def create_node(self, node_config, tags, count):
        trouble = node_config.get("trouble")
        if trouble == "hang" and self.once("hang"):
            time.sleep(3600)
        if trouble == "plain":
            raise RuntimeError("rack A is full")
        if trouble == "unreachable" and self.once("unreachable"):
            raise ConnectionError("no route to the rack")

        def create(nodes):
            free = [host for host in self.hosts if all(node["host"] != host for node in nodes.values())]
            if trouble == "full" or not free:
                raise NodeLaunchException("InsufficientInstanceCapacity", "there are no machines left", None)
            id = f"node-{time.time_ns()}"
            nodes[id] = {"host": free[0], "tags": dict(tags, **{"ray-cluster-name": self.cluster_name})}
            return id

        id = self.change(create)
        if trouble == "lost" and self.once("lost"):
            raise ConnectionError("the answer was lost")
        if trouble == "crash" and self.once("crash"):
            os._exit(1)
        return {id: None}

    def terminate_node(self, node_id):
        subprocess.run(["cat"])  # reads its input, as `ssh` does
        if self.disturbance() == "DeniedTermination":
            raise PermissionError("Forbidden")
        self.change(lambda nodes: nodes.pop(node_id, None))
        for process in filter(str.isdigit, os.listdir("/proc")):
            try:
                if f"RAY_CLOUD_INSTANCE_ID={node_id}" in open(f"/proc/{process}/environ").read().split("\0"):
                    os.kill(int(process), signal.SIGKILL)
            except OSError:
                pass  # it has ended
