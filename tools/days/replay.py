"""Submits the pods of a day to a control plane in compressed time, and acts as the kubelet of its nodes."""

import queue
import sched
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

import autoscalers
import manifests
from api import PATIENCE_S, Json
from autoscalers import Autoscaler
from generate import HOUR, STARTUP_S, Day, is_job
from lab import Lab
from machines import BOOT_S, CAPACITY_TYPE, INSTANCE_TYPE, ZONE
from manifests import BUDGETS, DAEMON_SETS, DEPLOYMENTS, JOBS, NODES, PODS
from meter import Meter, Rental
from outcome import Failure, Outcome
from prediction import RECORDING
from settings import Settings

WRITERS = 6
DAEMON = "daemon"
# The seconds of the day between two observations of the recorder.
RECORDING_INTERVAL_S = 4


@dataclass
class SeenPod:
    app: str
    created: float
    seen_by_scheduler: bool = False
    bound: bool = False
    ran: bool = False
    ready: bool = False
    evicted: bool = False
    gone: bool = False

    @property
    def is_service(self) -> bool:
        return self.app != DAEMON and not is_job(self.app)


class Replay:
    """All state belongs to the thread that calls `run`. The others only talk to the API server."""

    def __init__(self, lab: Lab, day: Day, settings: Settings) -> None:
        self.lab, self.day, self.speed, self.recorder = lab, day, settings.speed, settings.recorder
        self.job_lengths = {pod.app: pod.end - pod.start for pod in day.pods if is_job(pod.app)}
        self.prices = {offering[:3]: offering.price for offering in autoscalers.offerings(day, settings)}
        self.meter = Meter(begin=settings.warm_up_s, end=day.seconds)
        self.started: float | None = None
        self.agenda = sched.scheduler(self.now, lambda _: None)
        # The first nodes and pods start while the day's clock stands still, so the kubelet works in real time.
        self.kubelet_agenda = sched.scheduler(time.monotonic, lambda _: None)
        self.events: queue.Queue[Json | Exception] = queue.Queue()
        self.writes: queue.Queue[Callable[[], None]] = queue.Queue()
        self.pods: dict[str, SeenPod] = {}

    def now(self) -> float:
        """The second of the day. The clock stands still until the first pods all run."""
        return 0 if self.started is None else (time.monotonic() - self.started) * self.speed

    def run(self, karpenter: Autoscaler, ostler: Autoscaler | None) -> Outcome:
        """Karpenter begins the day. If `ostler` is given, it takes over after the warm-up."""
        self.in_background(lambda: self.watch(NODES))
        self.in_background(lambda: self.watch(PODS))
        for _ in range(WRITERS):
            self.in_background(self.write)
        self.submit_pods()

        # The first pods are pending before Karpenter starts, so that it plans them as one batch.
        first = sum(pod.start == 0 for pod in self.day.pods)
        self.until("the first pods", lambda: sum(pod.seen_by_scheduler for pod in self.pods.values()) >= first)
        self.lab.start("karpenter", karpenter.command, karpenter.environment)
        self.until("the first pods to run", lambda: self.all_run(0))
        self.until("the disruption budgets to count their pods", self.budgets_count)

        self.started = time.monotonic()
        self.run_until(self.meter.begin)
        if self.recorder:
            self.start_recorder()
        if ostler:
            self.hand_over(ostler)
        for second in [*range(self.meter.begin + HOUR, self.meter.end, HOUR), self.meter.end]:
            self.run_until(second)
            self.log_progress(second)

        if self.recorder:
            self.lab.stop("recorder")
        self.until("the last pods to run", lambda: self.all_run(self.day.seconds - 1))
        return self.meter.outcome(self.meter.end)

    def run_until(self, second: float) -> None:
        self.until(f"second {second} of the day", lambda: self.now() >= second, second / self.speed + PATIENCE_S)

    def log_progress(self, second: int) -> None:
        """A day takes hours, so its figures so far can be read while it runs, and remain if it fails."""
        with (self.lab.directory / "progress.log").open("a") as log:
            print(f"hour {(second - self.meter.begin) / HOUR:g}: {self.meter.outcome(second)}", file=log)

    def hand_over(self, ostler: Autoscaler) -> None:
        self.lab.start("ostler", ostler.command, ostler.environment)
        command = [ostler.command[0], "handover", "--from-karpenter", "--in-place"]
        log = self.lab.directory / "handover.log"
        with log.open("w") as output:
            handover = subprocess.Popen(
                command, env=ostler.environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )

        self.until("the handover", lambda: handover.poll() is not None)
        if handover.returncode:
            raise Failure(f"the handover exited with {handover.returncode}; see {log}")

    def start_recorder(self) -> None:
        recording = self.lab.directory / RECORDING
        interval = f"--interval={max(200, round(RECORDING_INTERVAL_S * 1000 / self.speed))}ms"
        command = [self.recorder, "record", str(recording), f"--kubeconfig={self.lab.kubeconfig}", interval]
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
                continue

            self.agenda.enterabs(at, 0, self.meter.set_replicas, (app, replicas))
            if at == 0:
                deployment = manifests.deployment(app, shape, replicas, self.day.habits.get(app))
                self.plan(at, api.create, DEPLOYMENTS, deployment)
            else:
                self.plan(at, api.patch, f"{DEPLOYMENTS}/{app}", {"spec": {"replicas": replicas}})

    def until(self, what: str, done: Callable[[], bool], patience_s: float = PATIENCE_S) -> None:
        deadline = time.monotonic() + patience_s
        while not done():
            self.lab.check()
            if time.monotonic() > deadline:
                raise Failure(f"waited {patience_s:.0f} s in vain for {what}")
            self.agenda.run(blocking=False)
            self.kubelet_agenda.run(blocking=False)
            try:
                event = self.events.get(timeout=0.02)
            except queue.Empty:
                continue
            if isinstance(event, Exception):
                raise event
            handle = self.on_node_event if event["object"]["kind"] == "Node" else self.on_pod_event
            handle(event["object"], event["type"] == "DELETED")

    def on_node_event(self, node: Json, deleted: bool) -> None:
        name, uid, labels = (node["metadata"][key] for key in ("name", "uid", "labels"))
        if uid not in self.meter.rentals:
            instance_type = labels[INSTANCE_TYPE]
            if manifests.allocatable(node) != self.day.machines[instance_type].allocatable:
                raise Failure(f"{name} offers {node['status']['allocatable']}, unlike a {instance_type}")
            price = self.prices[instance_type, labels[ZONE], labels[CAPACITY_TYPE]]
            self.meter.rentals[uid] = Rental(price, self.now())
            self.report_status(BOOT_S, f"{NODES}/{name}", manifests.BOOTED)
        if deleted:
            self.meter.rentals[uid].deleted = self.now()

    def on_pod_event(self, seen: Json, deleted: bool) -> None:
        now = self.now()
        metadata, phase = seen["metadata"], seen["status"].get("phase")
        conditions = {condition["type"]: condition["status"] for condition in seen["status"].get("conditions", [])}
        pod = self.pods.setdefault(metadata["uid"], SeenPod(metadata["labels"]["app"], now))
        pod.seen_by_scheduler |= "PodScheduled" in conditions
        pod.gone |= deleted or "deletionTimestamp" in metadata or phase == "Succeeded"

        # Start the pod. A service's pod becomes ready later, and a job's ends after its length.
        path = f"{PODS}/{metadata['name']}"
        if not pod.bound and seen["spec"].get("nodeName"):
            pod.bound = True
            self.report_status(0, path, manifests.STARTING if pod.is_service else manifests.RUNNING)
        if not pod.ran and phase == "Running":
            pod.ran = True
            if pod.is_service:
                self.report_status(STARTUP_S, path, manifests.RUNNING)
            elif is_job(pod.app):
                self.plan(now + self.job_lengths[pod.app], self.lab.api.patch, f"{path}/status", manifests.SUCCEEDED)
            if pod.app != DAEMON:
                self.meter.add_wait(pod.created, now)

        if not pod.evicted and "DisruptionTarget" in conditions and pod.app != DAEMON:
            pod.evicted = True
            self.meter.add_eviction(now)
        is_ready = conditions.get("Ready") == "True" and not pod.gone
        if pod.is_service and is_ready != pod.ready:
            pod.ready = is_ready
            self.meter.add_ready_pods(pod.app, 1 if is_ready else -1, now)

    def report_status(self, delay_s: float, path: str, status: Json) -> None:
        """Patches the status of a node or a pod after this many seconds of the day, as its kubelet would."""
        write = (lambda: self.lab.api.patch(f"{path}/status", status),)
        self.kubelet_agenda.enter(delay_s / self.speed, 0, self.writes.put, write)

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
