"""Times the same pending pod under the real Karpenter and under Ostler, on one real control plane."""

import subprocess
import time
from pathlib import Path
from typing import NamedTuple

from api import Json
from autoscalers import ostler_command
from live import built, control_plane
from machines import INSTANCE_TYPE
from node_pools import objects, programs
from node_pools.catalogue import load_offerings, price_table
from node_pools.command import common_parser, integer_between, progress, workspace
from node_pools.layout import PROBE, generate_layout, is_for_probe
from node_pools.real_cluster import RealCluster, condition_status
from node_pools.report import Column, Figures, comparison
from node_pools.resources import NODE_CLAIMS, PODS
from outcome import Failure

# Both autoscalers plan once nothing has happened for this long. The first is the default of both.
BATCH_WINDOWS = ["1s", "10ms"]
KARPENTER, OSTLER = "Karpenter", "Ostler"
# The pause before each probe. It outlasts the window that the previous probe's node has opened.
PROBE_PAUSE_S = 2.5


class Reading(NamedTuple):
    """The clock, and the CPU time of each running autoscaler at that moment."""

    seconds: float
    cpu_seconds: dict[str, float]


class Contest:
    def __init__(self, cluster: RealCluster, ostler: Path, probes: int, settle_s: int) -> None:
        self.cluster, self.lab = cluster, cluster.lab
        self.ostler, self.probes, self.settle_s = ostler, probes, settle_s
        self.environment = {"KUBECONFIG": str(self.lab.kubeconfig), "HOME": str(self.lab.directory)}
        # The watches add to these, by the name of the pod or the NodeClaim.
        self.unschedulable: dict[str, Reading] = {}
        self.running: set[str] = set()
        self.launches: dict[str, Reading] = {}

        self.first_claims = {node.name for node in cluster.layout.nodes}
        cluster.on_each_event(PODS, self.note_probe, field_selector=f"metadata.namespace={PROBE.namespace}")
        cluster.on_each_event(NODE_CLAIMS, self.note_claim)

    def note_probe(self, pod: Json) -> None:
        if condition_status(pod, "PodScheduled") == "False":
            self.unschedulable.setdefault(pod["metadata"]["name"], self.read())
        if pod["status"].get("phase") == "Running":
            self.running.add(pod["metadata"]["name"])

    def note_claim(self, claim: Json) -> None:
        name = claim["metadata"]["name"]
        if name not in self.first_claims and name not in self.launches:
            reading = self.read()
            if not is_for_probe(objects.required_values(claim, INSTANCE_TYPE), self.cluster.layout.offerings):
                raise Failure(f"the NodeClaim {name} is not for a probe")
            self.launches[name] = reading

    def read(self) -> Reading:
        return Reading(time.monotonic(), {name: programs.cpu_seconds(pid) for name, pid in self.pids().items()})

    def pids(self) -> dict[str, int]:
        return {name: self.lab.processes[name].pid for name in (OSTLER, KARPENTER) if name in self.lab.processes}

    def restart_karpenter(self, window: str) -> None:
        """A new process does not carry the peak memory of earlier work."""
        self.lab.kill(KARPENTER)
        self.cluster.start_karpenter(window)

    def start_ostler(self, window: str) -> None:
        # Karpenter's simulated cloud exports no prices.
        prices = self.lab.directory / "prices.txt"
        prices.write_text(price_table(self.cluster.layout.offerings))
        provider = {"prices_file": str(prices)}
        command = ostler_command(self.ostler, self.lab.directory, provider, batch={"idle": window})
        self.lab.start(OSTLER, command, self.environment)
        self.cluster.wait_until("Ostler's first plan", programs.ostler_plans)

    def hand_over(self) -> None:
        self.start_ostler(BATCH_WINDOWS[0])
        command = [str(self.ostler), "handover", "--from-karpenter", "--in-place"]
        with (self.lab.directory / "handover.log").open("w") as log:
            done = subprocess.run(command, env=self.environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        if done.returncode:
            raise Failure(f"the handover exited with {done.returncode}")
        self.lab.stop(OSTLER)

    def measure(self, decider: str) -> Figures:
        """Times the probes. `decider` is the autoscaler that creates their NodeClaims."""
        self.cluster.sleep(self.settle_s)
        begin = self.read()
        probes = [self.run_probe(decider) for _ in range(self.probes)]
        series = since(begin, self.read())

        figures = {"pending pod to NodeClaim, seconds": [probe.seconds for probe in probes]}
        shares = {name: 100 * cpu / series.seconds for name, cpu in series.cpu_seconds.items()}
        peaks = {name: programs.peak_mib(pid) for name, pid in self.pids().items()}
        figures |= by_process("the same, CPU seconds", [probe.cpu_seconds for probe in probes])
        figures |= by_process("during all probes, % of a core", [shares])
        return figures | by_process("peak memory, MiB", [peaks])

    def run_probe(self, decider: str) -> Reading:
        """Returns the time from the scheduler's refusal of a new pod to its NodeClaim, once the pod runs."""
        self.cluster.sleep(PROBE_PAUSE_S)
        earlier = len(self.running)
        self.cluster.create_probe()
        self.cluster.wait_until("the probe to run", lambda: len(self.running) > earlier, interval_s=0.1)

        if not len(self.unschedulable) == len(self.launches) == len(self.running):
            raise Failure(f"{len(self.running)} probes have got {len(self.launches)} NodeClaims")
        claim = list(self.launches)[-1]
        is_ostlers = "ostler.dev/pool" in self.cluster.by_name(NODE_CLAIMS)[claim]["metadata"]["labels"]
        if is_ostlers != (decider == OSTLER):
            raise Failure(f"{decider} has not created the NodeClaim {claim}")
        return since(list(self.unschedulable.values())[-1], self.launches[claim])


def since(begin: Reading, end: Reading) -> Reading:
    cpu_seconds = {name: end.cpu_seconds[name] - before for name, before in begin.cpu_seconds.items()}
    return Reading(end.seconds - begin.seconds, cpu_seconds)


def by_process(title: str, samples: list[dict[str, float]]) -> Figures:
    """The sum of all running autoscalers, and each one's part."""
    figures = {title: [sum(sample.values()) for sample in samples]}
    for name in samples[0]:
        figures[f"{title}: {name}'s process"] = [sample[name] for sample in samples]
    return figures


def main() -> None:
    parser = common_parser(__doc__, nodes=200, pools=20)
    parser.add_argument("--settle", type=integer_between(0, 3600), default=10, help="seconds to wait after a start")
    args = parser.parse_args()

    with workspace(args.keep) as directory:
        layout = generate_layout(load_offerings(args.ostler, directory), args.nodes, args.pools, args.seed)
        print(layout.describe(), flush=True)
        progress("starting the control plane")
        cluster = RealCluster(control_plane(), built("controllers"), layout, directory)
        cluster.start_karpenter(BATCH_WINDOWS[0])
        progress("creating the nodes")
        cluster.create_nodes()
        progress("creating the pods")
        cluster.create_pods()
        contest = Contest(cluster, args.ostler, args.probes, args.settle)

        karpenter = {}
        for window in BATCH_WINDOWS:
            progress(f"Karpenter with a batch window of {window}")
            contest.restart_karpenter(window)
            karpenter[window] = Column("under Karpenter", contest.measure(KARPENTER))

        progress("the handover")
        contest.hand_over()
        for window in BATCH_WINDOWS:
            progress(f"Ostler with a batch window of {window}")
            # Karpenter now only launches machines, and keeps its default window.
            contest.restart_karpenter(BATCH_WINDOWS[0])
            contest.start_ostler(window)
            ostler = Column("under Ostler", contest.measure(OSTLER))
            cluster.lab.stop(OSTLER)
            print(f"\nWith a batch window of {window}:\n\n{comparison([ostler, karpenter[window]])}", flush=True)


if __name__ == "__main__":
    main()
