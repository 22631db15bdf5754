"""Chooses nodes for the pods of generated apps, by the filters and the main scores of kube-scheduler."""

import itertools
import random
from collections import Counter, defaultdict
from dataclasses import dataclass, field

from api import Json
from machines import ON_DEMAND
from node_pools.catalogue import ZONES, Offering
from node_pools.layout import App, Spread
from node_pools.objects import TEAM_KEY

# Like kube-scheduler, stop looking once this many nodes fit.
NODES_TO_SCORE = 100


@dataclass
class Host:
    """What the scheduler knows of a node."""

    name: str
    node_pool: str
    offering: Offering
    # What its pods request.
    millicpus: int = 0
    mib: int = 0
    # The number of pods of each app, by the app's name.
    pods: Counter[str] = field(default_factory=Counter)
    soft_taints: int = 0
    is_closed: bool = False

    def accepts(self, app: App) -> bool:
        size = self.offering.shape
        return (
            self.node_pool == app.node_pool
            and not self.is_closed
            and self.millicpus + app.requests.millicpus <= size.millicpus
            and self.mib + app.requests.mib <= size.mib
            and self.pods.total() < self.offering.max_pods
            and (self.offering.capacity_type == ON_DEMAND or not app.needs_on_demand)
            and (app.spread is not Spread.ANTI_AFFINITY or not self.pods[app.name])
        )

    def read_taints(self, node: Json) -> None:
        effects = [taint["effect"] for taint in node["spec"].get("taints") or [] if taint["key"] != TEAM_KEY]
        self.soft_taints = effects.count("PreferNoSchedule")
        self.is_closed = len(effects) > self.soft_taints or node["spec"].get("unschedulable", False)


class Scheduler:
    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        self.hosts: dict[str, Host] = {}
        # The number of pods in each zone, by the name of their app.
        self._zone_counts: dict[str, Counter[str]] = defaultdict(Counter)

    def count_pod(self, app: App, node_name: str, change: int) -> None:
        """`change` is 1 for a pod that was bound to the node, and -1 for one that was deleted."""
        host = self.hosts[node_name]
        host.millicpus += change * app.requests.millicpus
        host.mib += change * app.requests.mib
        host.pods[app.name] += change
        self._zone_counts[app.name][host.offering.zone] += change

    def choose(self, app: App) -> Host | None:
        zones = ZONES
        if app.spread is Spread.HARD_OVER_ZONES:
            counts = self._zone_counts[app.name]
            fewest = min(counts[zone] for zone in ZONES)
            zones = [zone for zone in ZONES if counts[zone] == fewest]

        # Each search starts elsewhere, so that all nodes have the same chance.
        hosts = list(self.hosts.values())
        start = self.rng.randrange(len(hosts))
        feasible = (host for host in hosts[start:] + hosts[:start] if host.offering.zone in zones and host.accepts(app))

        # Prefer the fewest soft taints, and then the least allocated node.
        scored = itertools.islice(feasible, NODES_TO_SCORE)
        return min(
            scored, key=lambda host: (host.soft_taints, host.millicpus / host.offering.shape.millicpus), default=None
        )
