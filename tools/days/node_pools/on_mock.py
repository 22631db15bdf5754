"""Measures Ostler's memory, CPU time, delay and API traffic in a large mock cluster whose NodePools it follows."""

import argparse
import json
import resource
import subprocess
import time
from pathlib import Path
from typing import NamedTuple

from autoscalers import ostler_command
from machines import INSTANCE_TYPE
from node_pools import objects, programs
from node_pools.catalogue import load_offerings, price_table
from node_pools.command import common_parser, integer_between, program, progress, workspace
from node_pools.layout import Layout, generate_layout, is_for_probe
from node_pools.mock.cluster import MockCluster
from node_pools.mock.server import PRICES_PATH, Traffic
from node_pools.mock.store import Change
from node_pools.report import Column, Figures, comparison
from node_pools.resources import CONFIG_MAPS, NODE_CLAIMS
from outcome import Failure

# Ostler fails at this much memory, before the host does.
MEMORY_MAX = 8 * 2**30
# The pause before each probe. It is longer than Ostler's `batch.idle`, so the plan for the last node has begun.
PROBE_PAUSE_S = 2
EDITED_NODE_LIMIT = 4999
PRICE_RISE = 1.5
# A resource with fewer bytes a minute counts only in the total.
LISTED_BYTES_MIN = 1000


class Reading(NamedTuple):
    """The clock, and Ostler's CPU time at that moment."""

    seconds: float
    cpu_seconds: float


class Run:
    """One binary in a cluster of its own."""

    def __init__(self, ostler: Path, cluster: MockCluster, directory: Path) -> None:
        self.cluster = cluster
        self.log = directory / "ostler.log"
        self.figures: Figures = {}
        self.probe_launches: list[Reading] = []

        kubeconfig = directory / "kubeconfig"
        kubeconfig.write_text(json.dumps(kubeconfig_for(cluster.server.url)))
        command = ostler_command(ostler, directory, {"prices_url": cluster.server.url + PRICES_PATH})
        environment = {"KUBECONFIG": str(kubeconfig), "HOME": str(directory)}
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        resource.prlimit(self.process.pid, resource.RLIMIT_DATA, (MEMORY_MAX, MEMORY_MAX))

    def measure(self, seconds: int, probes: int) -> None:
        self.measure_start()
        # The first plans mark nodes and pods, which is no part of being at rest.
        self.sleep(seconds / 2)
        progress("at rest")
        self.measure_period("at rest", seconds)

        progress("with churn")
        self.cluster.start_churn()
        traffic = self.measure_period("with churn", seconds)

        progress("pending pods")
        with self.cluster.store.lock:
            self.cluster.store.listeners[NODE_CLAIMS].append(self.note_probe_launch)
        for _ in range(probes):
            self.measure_probe()
        self.record("peak memory, MiB", programs.peak_mib(self.process.pid))

        progress("an edit and new prices")
        self.edit_and_change_prices()
        self.record("peak memory after an edit and new prices, MiB", programs.peak_mib(self.process.pid))

        progress("a burst of pods")
        self.measure_burst()
        self.record_traffic(traffic, minutes=seconds / 60)
        self.check()

    def measure_start(self) -> None:
        begun = time.monotonic()
        nodes = len(self.cluster.layout.nodes)
        programs.wait_until("Ostler to adopt all nodes", lambda: programs.ostler_machines() >= nodes, self.check, 0.5)
        self.record("start, seconds", time.monotonic() - begun)
        self.record("start, CPU seconds", self.read().cpu_seconds)

    def measure_period(self, title: str, seconds: int) -> Traffic:
        # Serving metrics costs CPU time, so they are read outside of the period.
        plans = programs.ostler_plans()
        traffic, begin = self.cluster.server.traffic(), self.read()
        self.sleep(seconds)
        traffic, end = self.cluster.server.traffic() - traffic, self.read()

        elapsed = end.seconds - begin.seconds
        self.record(f"{title}, % of a core", 100 * (end.cpu_seconds - begin.cpu_seconds) / elapsed)
        self.record(f"{title}, plans a minute", (programs.ostler_plans() - plans) * 60 / elapsed)
        return traffic

    def measure_probe(self) -> None:
        self.sleep(PROBE_PAUSE_S)
        with self.cluster.store.lock:
            self.probe_launches.clear()
            pod = self.cluster.add_probe()
            begin = self.read()

        programs.wait_until("the probe to get a node", lambda: self.cluster.have_nodes([pod]), self.check)
        if not self.probe_launches:
            raise Failure("the probe has found room without a new NodeClaim")
        end = self.probe_launches[0]
        self.record("pending pod to NodeClaim, seconds", end.seconds - begin.seconds)
        self.record("pending pod to NodeClaim, CPU seconds", end.cpu_seconds - begin.cpu_seconds)

    def note_probe_launch(self, change: Change) -> None:
        """Runs while the API server creates a NodeClaim, so no polling delays the reading."""
        types = objects.required_values(change.new, INSTANCE_TYPE)
        if change.old is None and is_for_probe(types, self.cluster.layout.offerings):
            self.probe_launches.append(self.read())

    def edit_and_change_prices(self) -> None:
        """Returns once Ostler uses both changes. The edit also makes it fetch the prices."""

        def hourly_cost() -> float:
            return sum(programs.metric(programs.OSTLER_API, "ostler_price_per_hour"))

        def reloads() -> int:
            return self.log.read_text().count("configuration reloaded")

        # Half of the rise is more than a few launches or removals could add.
        threshold = hourly_cost() * (1 + PRICE_RISE) / 2
        earlier_reloads = reloads()
        self.cluster.server.prices = price_table(self.cluster.layout.offerings, PRICE_RISE)
        self.cluster.edit_node_limit(EDITED_NODE_LIMIT)
        programs.wait_until("Ostler to follow the edit", lambda: reloads() > earlier_reloads, self.check, 1)
        programs.wait_until("Ostler to use the new prices", lambda: hourly_cost() > threshold, self.check, 1)

    def measure_burst(self) -> None:
        begin = self.read()
        pods = self.cluster.add_burst()
        programs.wait_until("the burst to get nodes", lambda: self.cluster.have_nodes(pods), self.check)
        end = self.read()

        title = f"burst of {len(pods):,} pods until all run"
        self.record(f"{title}, seconds", end.seconds - begin.seconds)
        self.record(f"{title}, CPU seconds", end.cpu_seconds - begin.cpu_seconds)
        self.record("peak memory after the burst, MiB", programs.peak_mib(self.process.pid))

    def record_traffic(self, traffic: Traffic, minutes: float) -> None:
        both = traffic.read + traffic.written
        claims_and_store = both[NODE_CLAIMS.plural] + both[CONFIG_MAPS.plural]
        self.record("with churn, requests a minute", traffic.requests.total() / minutes)
        self.record("with churn, MB a minute", both.total() / 1e6 / minutes)
        self.record("  NodeClaims and the store (ConfigMaps)", claims_and_store / 1e6 / minutes)

        # These two resources get a row even if they have had no traffic.
        listed = {NODE_CLAIMS.plural, CONFIG_MAPS.plural}
        listed |= {name for name, count in both.items() if count / minutes >= LISTED_BYTES_MIN}
        for name in sorted(listed):
            self.record(f"  {name} read", traffic.read[name] / 1e6 / minutes)
            if traffic.written[name]:
                self.record(f"  {name} written", traffic.written[name] / 1e6 / minutes)

    def record(self, title: str, sample: float) -> None:
        self.figures.setdefault(title, []).append(sample)

    def read(self) -> Reading:
        return Reading(time.monotonic(), programs.cpu_seconds(self.process.pid))

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)
        self.check()

    def check(self) -> None:
        if self.process.poll() is not None:
            raise Failure(f"Ostler exited with {self.process.returncode}")
        if faults := self.cluster.server.faults:
            raise Failure(f"the mock has failed: {faults[0]}")


def kubeconfig_for(url: str) -> dict[str, object]:
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "mock",
        "clusters": [{"name": "mock", "cluster": {"server": url}}],
        "users": [{"name": "admin", "user": {}}],
        "contexts": [{"name": "mock", "context": {"cluster": "mock", "user": "admin"}}],
    }


def measure(ostler: Path, layout: Layout, args: argparse.Namespace, directory: Path) -> Figures:
    directory.mkdir()
    cluster = MockCluster(layout, args.seed)
    progress(f"starting {ostler}")
    run = Run(ostler, cluster, directory)
    try:
        run.measure(args.seconds, args.probes)
    finally:
        run.process.kill()
        run.process.wait()
        cluster.close()
    return run.figures


def main() -> None:
    parser = common_parser(__doc__, nodes=300, pools=20)
    parser.add_argument("--baseline", type=program, help="another `ostler` to measure afterwards, for the ratios")
    parser.add_argument("--seconds", type=integer_between(1, 86400), default=60, help="at rest, and also with churn")
    args = parser.parse_args()

    with workspace(args.keep) as directory:
        layout = generate_layout(load_offerings(args.ostler, directory), args.nodes, args.pools, args.seed)
        print(layout.describe(), flush=True)
        columns = [Column("Ostler", measure(args.ostler, layout, args, directory / "ostler"))]
        try:
            if args.baseline:
                columns.append(Column("baseline", measure(args.baseline, layout, args, directory / "baseline")))
        finally:
            # A baseline that runs out of memory does not cost the first result.
            print(f"\n{comparison(columns)}")


if __name__ == "__main__":
    main()
