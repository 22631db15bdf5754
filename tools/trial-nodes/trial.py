#!/usr/bin/env python3
"""Installs Ostler's image with its chart, and has it scale virtual machines with real kubelets (`make trial-nodes`).

    trial.py DISKS HELM IMAGE DIRECTORY

It must be the first process of new network and PID namespaces, so that all it starts ends with it. The logs stay in
DIRECTORY.
"""

import json
import os
import sys
import time
from contextlib import suppress
from pathlib import Path

import apps
import on_call
from cluster import Failure, Object, get, is_ready, kubectl, name_of, run, start_control_plane, wait_until
from machines import Machine, Provider, create_network, serve

HERE = Path(__file__).resolve().parent
# This node is not Ostler's. It runs Ostler's pods and kube-proxy.
SYSTEM: Object = {"token": "system", "tags": {}, "labels": {}, "template": {"cpus": 2, "memory": 1536}}
NAMESPACE = "--namespace=ostler"


def expect(what: str, seen: object, expected: object) -> None:
    if seen != expected:
        raise Failure(f"{what}: expected {expected}, but saw {seen}")


def node(name: str) -> Object:
    found: Object = json.loads(kubectl("get", "node", name, "--output=json"))
    return found


def taints_of(name: str) -> list[str]:
    return [taint["key"] for taint in node(name)["spec"].get("taints", [])]


def lease_holder() -> str:
    return kubectl("get", "lease", "ostler", NAMESPACE, "--output=jsonpath={.spec.holderIdentity}")


def leader() -> Object:
    return wait_until(
        "a pod leads", lambda: next((pod for pod in get("pods", NAMESPACE) if name_of(pod) in lease_holder()), None)
    )


def status() -> str:
    return kubectl("exec", NAMESPACE, name_of(leader()), "--", "ostler", "status", "-v")


class Trial:
    def __init__(self, disks: Path, helm: Path, image: Path) -> None:
        self.provider = Provider(disks)
        self.helm = helm
        self.image = image
        self.evicted_pod = ""

    def install(self) -> None:
        """The chart starts two replicas of Ostler."""
        create_network()
        start_control_plane()
        serve(self.provider)
        self.provider.launch(SYSTEM, ["proxy.conf", str(self.image)])

        values = ["--set=permissions.surge=true", f"--set-file=config={HERE}/ostler.yaml"]
        run(self.helm, "install", "ostler", HERE / "../../deploy/helm/ostler", NAMESPACE, "--create-namespace", *values)
        wait_until("both replicas are ready", lambda: sum(map(is_ready, get("pods", NAMESPACE))) == 2)
        self.expect_machines([], launches=0)

    def grow(self) -> None:
        """Three pods get three nodes, with the labels and taints of their pool."""
        apps.create_ballast(3)
        wait_until("the pods run", lambda: len(apps.ready_pods("ballast")) == 3)
        apps.create_web_apps()
        apps.wait_until_serving()

        self.expect_machines(["large"] * 3, launches=3)
        expect("a node has its pool's taint", "team" in taints_of(self.machine_of("lone").name), True)

    def remove(self) -> None:
        """A node is removed under traffic."""
        with apps.no_failed_request():
            self.wait_for_termination(self.release_machine_of("lone"))
        self.expect_machines(["large"] * 2, launches=3)

    def kill_leader(self) -> None:
        """The leader is killed while it drains a node under traffic."""
        container = leader()["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
        holder = lease_holder()

        with apps.no_failed_request():
            machine = self.release_machine_of("pair")
            wait_until("the drain has begun", lambda: "ostler.dev/drain" in taints_of(machine.name))
            self.provider.running()["system"].start_command(f"ctr -n k8s.io tasks kill --signal KILL {container}")

            wait_until("another process leads", lambda: lease_holder() != holder)
            expect("the drain is left to the new leader", machine.is_on(), True)
            self.wait_for_termination(machine)
        self.expect_machines(["large"], launches=3)

    def replace(self) -> None:
        """The last node is replaced by a cheaper one under traffic."""
        self.evicted_pod = name_of(apps.ready_pods("pair")[0])
        with apps.no_failed_request():
            self.wait_for_termination(self.release_machine_of("lone"))
        self.expect_machines(["small"], launches=4)

    def reboot(self) -> None:
        """A node that reboots is kept."""
        machine = self.machine_of("lone")
        boot = node(machine.name)["status"]["nodeInfo"]["bootID"]
        machine.reset()

        wait_until("the node is back", lambda: node(machine.name)["status"]["nodeInfo"]["bootID"] != boot)
        apps.wait_until_serving()
        self.expect_machines(["small"], launches=4)

    def pause(self) -> None:
        """A node that is paused is replaced, although its pods fit on no other node."""
        machine = self.machine_of("lone")
        machine.pause()

        self.wait_for_termination(machine)
        apps.wait_until_serving()
        self.expect_machines(["small"], launches=5)

    def power_off(self) -> None:
        """A node is powered off. The status says to delete its Node, and then its pods get a new one."""
        machine = self.machine_of("lone")
        machine.power_off()

        wait_until("the node is not ready", lambda: not is_ready(node(machine.name)))
        wait_until("the status names the Node", lambda: f"kubectl delete node {machine.name}" in status())
        kubectl("delete", "node", machine.name)
        apps.wait_until_serving()
        self.expect_machines(["small"], launches=6)

    def answer_questions(self) -> None:
        """The commands of the on-call page work from the host. The node that they drain is replaced."""
        machine = self.machine_of("lone")
        on_call.run_page(self.evicted_pod, machine.name, "small")

        self.wait_for_termination(machine)
        apps.wait_until_serving()
        self.expect_machines(["small"], launches=7)

    def shrink(self) -> None:
        """Without pods, no node is left."""
        kubectl("delete", "deployments", "--all")
        wait_until("the nodes are gone", lambda: [name_of(one) for one in get("nodes")] == ["system"])
        self.expect_machines([], launches=7)

    def machine_of(self, app: str) -> Machine:
        return self.provider.running()[apps.ready_pods(app)[0]["spec"]["nodeName"]]

    def release_machine_of(self, app: str) -> Machine:
        """Deletes the ballast that keeps one of the app's nodes."""
        machine = self.machine_of(app)
        ballast = apps.ready_pods("ballast")
        (pod,) = [one for one in ballast if one["spec"]["nodeName"] == machine.name]
        kubectl("annotate", "--overwrite", "pod", name_of(pod), "controller.kubernetes.io/pod-deletion-cost=-9999")
        kubectl("scale", "deployment", "ballast", f"--replicas={len(ballast) - 1}")
        return machine

    def wait_for_termination(self, machine: Machine) -> None:
        wait_until(f"{machine.name} is terminated", lambda: not machine.is_on())

    def expect_machines(self, pools: list[str], launches: int) -> None:
        own = self.provider.launched[1:]
        expect("the pools of the running machines", [one.request["pool"] for one in own if one.is_on()], pools)
        expect("launches so far", len(own), launches)


def save_logs() -> None:
    # A trial that has failed early has no cluster to ask.
    with suppress(Failure):
        Path("cluster.log").write_text(kubectl("get", "nodes,pods,events", "--all-namespaces", "--output=wide"))
        for pod in get("pods", NAMESPACE):
            Path(f"{name_of(pod)}.log").write_text(kubectl("logs", NAMESPACE, name_of(pod)))
        Path("status.log").write_text(status())


def main() -> int:
    disks, helm, image, directory = (Path(argument).resolve() for argument in sys.argv[1:])
    os.chdir(directory)
    # The host's proxies and kubeconfig must not reach the programs.
    path = f"{disks}/kube/bin:{os.environ['PATH']}"
    os.environ.clear()
    os.environ.update(PATH=path, HOME=str(directory), GOGC="400")

    trial = Trial(disks, helm, image)
    moves = [trial.remove, trial.kill_leader, trial.replace]
    faults = [trial.reboot, trial.pause, trial.power_off]
    began = time.monotonic()

    def say(text: object) -> None:
        print(time.strftime("%M:%S ", time.gmtime(time.monotonic() - began)), text, flush=True)

    try:
        for step in [trial.install, trial.grow, *moves, *faults, trial.answer_questions, trial.shrink]:
            say(step.__doc__)
            step()
    except Failure as failure:
        say(f"FAILED: {failure}\nThe logs are in {directory}.")
        return 1
    finally:
        save_logs()

    say("The trial has passed.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
