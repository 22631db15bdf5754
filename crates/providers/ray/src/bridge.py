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
from concurrent.futures import ThreadPoolExecutor, wait

from ostler_azure import Azure
from ostler_clouds import CLOUDS, TOKEN, Cloud, Launch, NotKnownToBeDry

# Programs that a node provider runs, such as `ssh`, must neither read Ostler's calls nor write among the answers.
requests = os.fdopen(os.dup(0))
os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
answers = os.fdopen(os.dup(1), "w", buffering=1)
os.dup2(2, 1)
writing = threading.Lock()
input_ended = threading.Event()
# In the names or codes of errors after which nobody knows whether the cloud has carried out the request.
UNCERTAIN = ("Timeout", "Connect", "SDK.HttpError", "Unreachable", "Unavailable", "Internal", "ServiceResponse", "Protocol", "SSL")
# Ray gives the deletion of a machine and its parts this many seconds.
DELETION = 900


def answer(message):
    with writing:
        # Python may have printed half a line while it started.
        answers.write("\n" + json.dumps(message, default=str) + "\n")


def describe(error):
    """The error with the cloud's own code, which may be in the error that it was raised from."""
    code, cause, names = None, error, []
    while cause is not None and not code:
        names += [kind.__name__ for kind in type(cause).__mro__]
        response = getattr(cause, "response", None)  # boto3
        if isinstance(response, dict):
            code = response.get("Error", {}).get("Code")
        inner = getattr(cause, "error", None)  # Azure
        # The code of a failed deployment only says that one of its parts has failed.
        while getattr(inner, "details", None) and "Deployment" in str(getattr(inner, "code", "")):
            inner = inner.details[0]
        code = code or getattr(cause, "category", None) or getattr(inner, "code", None)
        code = code or getattr(getattr(cause, "resp", None), "status", None)  # Google
        code = code or getattr(cause, "error_code", None)  # Alibaba
        cause = None if isinstance(cause, CreationUnknown) else cause.__cause__ or cause.__context__
    text = getattr(error, "description", None) or str(error)
    uncertain = str(code).startswith("5") or any(word in name for name in [*names, str(code)] for word in UNCERTAIN)
    return {"type": type(error).__name__, "code": code and str(code), "text": text[:2000], "uncertain": uncertain}


class Calls:
    """The operations. Which machines are Ostler's is for Ostler to know."""

    def __init__(self, config):
        from ray.autoscaler._private.providers import _get_node_provider

        provider = _get_node_provider(config["provider"], config["cluster_name"], use_cache=False)
        self.cloud = {**CLOUDS, "azure": Azure}.get(config["provider"]["type"], Cloud)(provider)
        self.config = config
        self.listing = threading.RLock()
        self.listed = None
        self.terminated = set()

    def list(self):
        with self.listing:
            if self.listed is None and self.config["is_first"]:
                self.wait_for_earlier_launches()
            machines = self.cloud.machines()
            for node, machine in (self.listed or {}).items():
                if node not in machines and node not in self.terminated and self.cloud.still_exists(node):
                    machines[node] = machine
            self.terminated.intersection_update(machines)
            self.listed = machines
        return [{"id": node, **machine._asdict()} for node, machine in machines.items()]

    def wait_for_earlier_launches(self) -> None:
        """The process of an Ostler that has stopped may still be creating machines, which a listing would miss."""
        until = time.monotonic() + self.config["timeout"] / 2
        with open(self.config["creating"], "w") as held:
            while True:
                try:
                    return fcntl.flock(held, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except BlockingIOError:
                    if time.monotonic() >= until:
                        raise TimeoutError("another Ostler's launch has not finished yet") from None
                    time.sleep(0.1)

    def launch(self, lock, look_for_s, **launch):
        """Creates a machine, unless an earlier call did. `look_for_s`: how long that one may still be missing from the list."""
        launch = Launch(**launch)
        # A process that Ostler has given up may still be working on the same launch.
        with open(lock, "w") as held:
            fcntl.flock(held, fcntl.LOCK_EX)
            until = time.monotonic() + (look_for_s or 0)
            while look_for_s is not None:
                found = self.cloud.find(launch.tags[TOKEN])
                if found:
                    failure = self.cloud.discard_if_failed(found)
                    if failure:
                        raise failure
                    return found
                if time.monotonic() >= until or input_ended.wait(1):
                    break
            if self.listed is None:
                with self.listing:
                    if self.listed is None:
                        self.list()
            with open(self.config["creating"], "w") as creating:
                fcntl.flock(creating, fcntl.LOCK_SH)
                if input_ended.is_set():
                    raise ConnectionError("Ostler has stopped, so nobody would terminate the machine")
                self.cloud.launching.add(launch.tags[TOKEN])
                try:
                    return self.create(launch)
                finally:
                    self.cloud.launching.discard(launch.tags[TOKEN])

    def create(self, launch):
        token, before = launch.tags[TOKEN], self.listed.keys() - self.terminated
        try:
            made = self.cloud.create(launch)
        except BaseException:
            found = self.cloud.find(token)
            if found and not self.cloud.discard_if_failed(found):
                return found
            raise
        # After a refusal, a node provider may return machines that it did not create, even the head.
        if len(made) == 1 and made[0] not in before:
            return made[0]
        try:
            found = self.cloud.find(token)
        except Exception as error:
            raise CreationUnknown("cannot find the new machine; the node provider's log has the reason") from error
        if not found:
            raise CreationUnknown("the node provider created no machine, and did not say why")
        return found

    def terminate(self, node):
        self.cloud.terminate(node)
        self.terminated.add(node)

    def check(self, **launch):
        """Returns why the dry run was skipped, if it was."""
        try:
            self.cloud.check(Launch(**launch))
        except NotKnownToBeDry as doubt:
            return str(doubt)
        return None


class CreationUnknown(TimeoutError):
    """A machine may have been created, and not be listed yet."""


def run(calls, call):
    try:
        result = {"ok": getattr(calls, call["op"])(**call["with"])}
    except BaseException as error:
        traceback.print_exc()
        result = {"error": describe(error)}
    answer({"id": call["id"], **result})


def main():
    config = json.loads(requests.readline())
    try:
        calls = Calls(config)
    except BaseException as error:
        traceback.print_exc()
        answer({"id": 0, "error": describe(error)})
        return
    answer({"id": 0, "ready": type(calls.cloud.provider).__name__})
    # Everything depends on the listing, so it does not wait behind launches and terminations.
    pool, lister = ThreadPoolExecutor(calls.cloud.calls), ThreadPoolExecutor(1)
    for call in map(json.loads, requests):
        (lister if call["op"] == "list" else pool).submit(run, calls, call)
    # Ostler has ended, or does not trust this process any more. What has begun may finish, but not take for ever: an alarm needs no
    # cooperation of whatever hangs.
    input_ended.set()
    signal.signal(signal.SIGALRM, signal.SIG_DFL)
    signal.alarm(DELETION if calls.cloud.unfinished() else max(1, int(config["timeout"])))
    pool.shutdown(wait=True, cancel_futures=True)
    signal.alarm(DELETION)
    wait(calls.cloud.unfinished())
    os._exit(0)


main()
