"""Work that goes on while a cluster switches to Ostler and back, with the commands of the manual."""

import faulthandler
import json
import os
import socket
import subprocess
import threading
import time
from pathlib import Path

import ray

MANUAL = (Path(__file__).parents[4] / "docs/guides/ray.md").read_text().splitlines()
BEGUN = time.monotonic()


@ray.remote(num_cpus=1)
class Actor:
    def where(self):
        return os.environ["RAY_CLOUD_INSTANCE_ID"], ray.get_runtime_context().get_node_id(), os.getpid()


@ray.remote(num_cpus=0, max_retries=0)
def task():
    time.sleep(0.5)


def step(text):
    faulthandler.dump_traceback_later(150, exit=True)
    print(f"{time.monotonic() - BEGUN:.0f} s: {text}", flush=True)


def from_manual(command, fails=False):
    line = next(line for line in MANUAL if line.startswith(f"ray exec cluster.yaml 'ostler {command}"))
    done = subprocess.run(line, shell=True, capture_output=True, text=True, check=False)
    print(done.stdout, done.stderr, flush=True)
    assert bool(done.returncode) == fails
    return done.stdout


def workers():
    machines = json.loads(Path("nodes.json").read_text())
    return {name: one["tags"] for name, one in machines.items() if one["tags"]["ray-node-type"] == "worker"}


def until(holds):
    while not holds():
        time.sleep(0.2)


def where(actor):
    return ray.get(actor.where.remote())


def keep_busy(node, stop, results):
    affinity = ray.util.scheduling_strategies.NodeAffinitySchedulingStrategy(node, soft=False)
    on_node = task.options(scheduling_strategy=affinity)
    while not stop.is_set():
        try:
            results.append(ray.get(on_node.remote()))
        except ray.exceptions.RayError as error:
            results.append(error)


ray.init(address="127.0.0.1:6380", logging_level="ERROR")
step("Ray's autoscaler launches two workers")
lasting, brief = Actor.remote(), Actor.remote()
first, second = where(lasting), where(brief)
until(lambda: set(workers()) == {first[0], second[0]})
stop, results = threading.Event(), []
load = threading.Thread(target=keep_busy, args=(first[1], stop, results), daemon=True)
load.start()

step("a switch that fails, because the port of Ostler's API is in use")
with socket.create_server(("127.0.0.1", 8270)):
    assert "Ray's autoscaler runs again" in from_manual("start", fails=True)

step("switch")
assert "stopped Ray's autoscaler" in from_manual("start")
step("Ostler launches a worker, and removes one of Ray's")
later = Actor.remote()
third = where(later)
assert "ostler-token" in workers()[third[0]]
assert where(brief) == second
ray.kill(brief)
until(lambda: set(workers()) == {first[0], third[0]})

step("go back")
assert "started Ray's autoscaler" in from_manual("stop")
step("Ray's autoscaler launches a worker, and removes the one of Ostler")
last = Actor.remote()
fourth = where(last)
assert "ostler-token" not in workers()[fourth[0]]
assert where(later) == third
ray.kill(later)
until(lambda: set(workers()) == {first[0], fourth[0]})

stop.set()
load.join()
assert where(lasting) == first
assert set(results) == {None}, results
step(f"the actor has survived, and {len(results)} tasks have run")
