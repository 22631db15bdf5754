"""Submits the pods of a day to a control plane in compressed time, and measures what the autoscaler makes of them."""

import queue
import sched
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

import manifests
from api import PATIENCE_S, Json
from autoscalers import Autoscaler
from generate import HOUR, Day, is_job
from lab import Lab
from machines import BOOT_S
from manifests import BUDGETS, DAEMON_SETS, DEPLOYMENTS, JOBS, NODES, PODS
from outcome import Failure, Outcome
from prediction import RECORDING

WRITERS = 6
DAEMON = "daemon"


@dataclass
class SeenNode:
    price: float
    created: float
    deleted: float = float("inf")


@dataclass
class SeenPod:
    app: str
    created: float
    seen_by_scheduler: bool = False
    bound: bool = False
    ran: bool = False
    evicted: bool = False
    gone: bool = False


class Replay:
    """All state belongs to the thread that calls `run`. The others only talk to the API server."""

    def __init__(self, lab: Lab, autoscaler: Autoscaler, day: Day, speed: float, recorder: str = "") -> None:
        self.recorder = recorder
        self.lab, self.autoscaler, self.day, self.speed = lab, autoscaler, day, speed
        self.job_lengths = {pod.app: pod.end - pod.start for pod in day.pods if is_job(pod.app)}
        self.started: float | None = None
        self.agenda = sched.scheduler(self.now, lambda _: None)
        self.events: queue.Queue[Json | Exception] = queue.Queue()
        self.writes: queue.Queue[Callable[[], None]] = queue.Queue()
        self.nodes: dict[str, SeenNode] = {}
        self.pods: dict[str, SeenPod] = {}
        self.waits: list[float] = []

    def now(self) -> float:
        """The second of the day. The clock stands still until the first pods all run."""
        return 0 if self.started is None else (time.monotonic() - self.started) * self.speed

    def run(self, successor: Autoscaler | None = None) -> Outcome:
        self.in_background(lambda: self.watch(NODES))
        self.in_background(lambda: self.watch(PODS))
        for _ in range(WRITERS):
            self.in_background(self.write)
        self.submit_pods()
        # The first pods are pending before the autoscaler starts, so that it plans them as one batch.
        first = sum(pod.start == 0 for pod in self.day.pods)
        self.until("the first pods", lambda: sum(pod.seen_by_scheduler for pod in self.pods.values()) >= first)
        self.lab.start("autoscaler", self.autoscaler.command, self.autoscaler.environment)
        self.until("the first pods to run", lambda: self.all_run(0))
        self.until("the disruption budgets to count their pods", self.budgets_count)
        if successor:
            self.hand_over(successor)
        if self.recorder:
            self.start_recorder()
        self.started = time.monotonic()
        end = self.day.seconds
        self.until("the end of the day", lambda: self.now() >= end, end / self.speed + PATIENCE_S)
        if self.recorder:
            self.lab.stop("recorder")
        self.until("the last pods to run", lambda: self.all_run(end - 1))
        return self.outcome()

    def hand_over(self, ostler: Autoscaler) -> None:
        self.lab.start("successor", ostler.command, ostler.environment)
        flags = ["--from-karpenter", "--in-place", f"--kubeconfig={self.lab.kubeconfig}"]
        log = self.lab.directory / "handover.log"
        with log.open("w") as output:
            handover = subprocess.Popen([ostler.command[0], "handover", *flags], stdout=output, stderr=output)

        self.until("the handover", lambda: handover.poll() is not None)
        if handover.returncode:
            raise Failure(f"the handover exited with {handover.returncode}; see {log}")

    def start_recorder(self) -> None:
        """The day begins with the recording, so that both bills are for the same time."""
        recording = self.lab.directory / RECORDING
        command = [self.recorder, "record", str(recording), f"--kubeconfig={self.lab.kubeconfig}", "--interval=200ms"]
        self.lab.start("recorder", command, {})
        self.until("the recorder", lambda: any(recording.glob("*.changes")))

    def in_background(self, work: Callable[[], None]) -> None:
        def report_failure() -> None:
            try:
                work()
            except Exception as error:
                self.events.put(error)

        threading.Thread(target=report_failure, daemon=True).start()

    def watch(self, path: str) -> None:
        for event in self.lab.api.watch(path):
            self.events.put(event)

    def write(self) -> None:
        while True:
            self.writes.get()()

    def plan(self, at: float, call: Callable[[str, Json], None], path: str, body: Json) -> None:
        self.agenda.enterabs(at, 0, self.writes.put, (lambda: call(path, body),))

    def submit_pods(self) -> None:
        api = self.lab.api
        if self.day.daemon:
            self.plan(0, api.create, DAEMON_SETS, manifests.daemon_set(DAEMON, self.day.daemon))
        for app, habits in self.day.habits.items():
            self.plan(0, api.create, BUDGETS, manifests.budget(app))
            for at in habits.rollouts:
                self.plan(at, api.patch, f"{DEPLOYMENTS}/{app}", manifests.rollout(at))
        for at, app, shape, replicas in self.day.scales():
            if is_job(app):
                if replicas:
                    self.plan(at, api.create, JOBS, manifests.job(app, shape))
            elif at == 0:
                self.plan(
                    at, api.create, DEPLOYMENTS, manifests.deployment(app, shape, replicas, self.day.habits.get(app))
                )
            else:
                self.plan(at, api.patch, f"{DEPLOYMENTS}/{app}", {"spec": {"replicas": replicas}})

    def until(self, what: str, done: Callable[[], bool], patience_s: float = PATIENCE_S) -> None:
        deadline = time.monotonic() + patience_s
        while not done():
            self.lab.check()
            if time.monotonic() > deadline:
                raise Failure(f"waited {patience_s:.0f} s in vain for {what}")
            self.agenda.run(blocking=False)
            try:
                event = self.events.get(timeout=0.02)
            except queue.Empty:
                continue
            if isinstance(event, Exception):
                raise event
            see = self.see_node if event["object"]["kind"] == "Node" else self.see_pod
            see(event["object"], event["type"] == "DELETED")

    def see_node(self, node: Json, deleted: bool) -> None:
        """A node is paid for while its object exists, whatever its conditions and taints."""
        name, uid = node["metadata"]["name"], node["metadata"]["uid"]
        if uid not in self.nodes:
            instance_type = node["metadata"]["labels"]["node.kubernetes.io/instance-type"]
            machine = self.day.machines[instance_type]
            if manifests.allocatable(node) != machine.allocatable:
                raise Failure(f"{name} offers {node['status']['allocatable']}, unlike a {instance_type}")
            self.nodes[uid] = SeenNode(machine.price, self.now())
            if not self.autoscaler.has_kubelet:
                # The first nodes boot while the clock stands still, so this cannot go on the agenda.
                booted = [lambda: self.lab.api.patch(f"{NODES}/{name}/status", manifests.BOOTED)]
                threading.Timer(BOOT_S / self.speed, self.writes.put, booted).start()
        if deleted:
            self.nodes[uid].deleted = self.now()

    def see_pod(self, seen: Json, deleted: bool) -> None:
        metadata, phase = seen["metadata"], seen["status"].get("phase")
        pod = self.pods.setdefault(metadata["uid"], SeenPod(metadata["labels"]["app"], self.now()))
        status = f"{PODS}/{metadata['name']}/status"
        if not pod.bound and seen["spec"].get("nodeName"):
            pod.bound = True
            if not self.autoscaler.has_kubelet:
                self.plan(0, self.lab.api.patch, status, manifests.RUNNING)
        if not pod.ran and phase == "Running":
            pod.ran = True
            if self.started is not None and pod.app != DAEMON:
                self.waits.append(self.now() - pod.created)
            if is_job(pod.app):
                self.plan(self.now() + self.job_lengths[pod.app], self.lab.api.patch, status, manifests.SUCCEEDED)
        conditions = {condition["type"] for condition in seen["status"].get("conditions", [])}
        pod.seen_by_scheduler |= "PodScheduled" in conditions
        pod.evicted |= "DisruptionTarget" in conditions
        pod.gone |= deleted or "deletionTimestamp" in metadata or phase == "Succeeded"

    def all_run(self, at: int) -> bool:
        """Whether the jobs that are due at this second have started, and the services and the DaemonSet run."""
        started = {pod.app for pod in self.pods.values() if pod.ran}
        running = Counter(pod.app for pod in self.pods.values() if pod.ran and not pod.gone)
        wanted = Counter(pod.app for pod in self.day.pods if pod.start <= at < pod.end and not is_job(pod.app))
        jobs = (pod.app for pod in self.day.pods if pod.start <= at and is_job(pod.app))
        has_daemon = not self.day.daemon or running[DAEMON] > 0
        return has_daemon and all(app in started for app in jobs) and all(running[app] == wanted[app] for app in wanted)

    def budgets_count(self) -> bool:
        """A budget that no controller looks after forbids every eviction."""
        return all(budget["status"].get("observedGeneration") for budget in self.lab.api.items(BUDGETS))

    def outcome(self) -> Outcome:
        end, waits = self.day.seconds, sorted(self.waits) or [0]
        bill = sum(node.price * (min(node.deleted, end) - min(node.created, end)) for node in self.nodes.values())
        evictions = sum(pod.evicted and pod.app != DAEMON for pod in self.pods.values())
        median, p95 = waits[len(waits) // 2], waits[len(waits) * 95 // 100]
        return Outcome(bill / HOUR, len(self.nodes), evictions, median, p95, waits[-1])
