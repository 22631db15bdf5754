"""Runs one node provider of Ray for Ostler.

Reads JSON lines from standard input, first the configuration and then calls, and writes a line with the answer to each. Several calls run
at the same time. Node providers print, block, and raise after they have created a machine; what they print goes to the log.
"""
import fcntl
import json
import os
import signal
import sys
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

answers = os.fdopen(os.dup(1), "w", buffering=1)
os.dup2(2, 1)
writing = threading.Lock()


def answer(message):
    with writing:
        answers.write(json.dumps(message, default=str) + "\n")


def describe(error):
    """The error with the cloud's own code, which may be in the error that it was raised from."""
    code, cause = None, error
    while cause is not None and not code:
        response = getattr(cause, "response", None)  # boto3
        if isinstance(response, dict):
            code = response.get("Error", {}).get("Code")
        inner = getattr(cause, "error", None)  # Azure
        code = code or getattr(cause, "category", None) or getattr(inner, "code", None)
        code = code or getattr(getattr(cause, "resp", None), "status", None)  # Google
        cause = cause.__cause__ or cause.__context__
    text = getattr(error, "description", None) or str(error)
    return {"type": type(error).__name__, "code": code and str(code), "text": text[:2000]}


class Calls:
    """The operations. Which machines are Ostler's is for Ostler to know."""

    def __init__(self, config):
        from ray.autoscaler._private.providers import _get_node_provider

        self.provider = _get_node_provider(config["provider"], config["cluster_name"], use_cache=False)
        self.listed = None

    def list(self):
        machines = [self.look(node) for node in self.provider.non_terminated_nodes({})]
        self.listed = {machine["id"] for machine in machines if machine}
        return [machine for machine in machines if machine]

    def look(self, node):
        provider = self.provider
        try:
            tags = dict(provider.node_tags(node))
            running = bool(provider.is_running(node))
            address = provider.internal_ip(node) if running else None
        except Exception:
            if provider.is_terminated(node):
                return None  # it ended a moment ago
            raise
        return {"id": str(node), "tags": tags, "running": running, "address": address}

    def launch(self, lock, look_for_s, tags, node_config, resources, labels):
        """Creates a machine, unless an earlier call did. `look_for_s`: how long that one may still be missing from the list."""
        # A process that Ostler has given up may still be working on the same launch.
        with open(lock, "w") as held:
            fcntl.flock(held, fcntl.LOCK_EX)
            until = time.monotonic() + (look_for_s or 0)
            while look_for_s is not None:
                found = self.find(tags["ostler-token"])
                if found:
                    return found
                if time.monotonic() >= until:
                    break
                time.sleep(1)
            return self.create(tags, node_config, resources, labels)

    def find(self, token):
        for node in self.provider.non_terminated_nodes({}):
            if self.provider.node_tags(node).get("ostler-token") == token:
                return str(node)
        return None

    def create(self, tags, node_config, resources, labels):
        provider, token = self.provider, tags["ostler-token"]
        if self.listed is None:
            self.list()
        before = self.listed
        try:
            if hasattr(provider, "create_node_with_resources_and_labels"):
                made = provider.create_node_with_resources_and_labels(node_config, tags, 1, resources, labels)
            else:
                made = provider.create_node_with_resources(node_config, tags, 1, resources)
        except BaseException:
            found = self.find(token)
            if found:
                return found
            raise
        # After a refusal, a node provider may return machines that it did not create, even the head.
        ids = [str(node) for node in made or ()]
        found = ids[0] if len(ids) == 1 and ids[0] not in before else self.find(token)
        if not found:
            raise RuntimeError("the node provider created no machine, and did not say why")
        return found

    def terminate(self, node):
        self.provider.terminate_nodes([node])


def run(calls, call):
    try:
        result = {"ok": getattr(calls, call["op"])(**call["with"])}
    except BaseException as error:
        traceback.print_exc()
        result = {"error": describe(error)}
    answer({"id": call["id"], **result})


def main():
    config = json.loads(sys.stdin.readline())
    try:
        calls = Calls(config)
    except BaseException as error:
        traceback.print_exc()
        answer({"error": describe(error)})
        return
    answer({"ready": type(calls.provider).__name__})
    pool = ThreadPoolExecutor(config["calls"])
    for line in sys.stdin:
        pool.submit(run, calls, json.loads(line))
    # Ostler has ended, or does not trust this process any more. What has begun may finish, but not take for ever: an alarm needs no
    # cooperation of whatever hangs.
    signal.signal(signal.SIGALRM, signal.SIG_DFL)
    signal.alarm(max(1, int(config["timeout"])))
    pool.shutdown(wait=True, cancel_futures=True)
    os._exit(0)


main()
