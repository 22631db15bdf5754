"""Generates the NodePools, nodes and apps of a cluster. The same arguments always give the same cluster."""

import itertools
import math
import random
from collections import defaultdict
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import NamedTuple

from machines import ON_DEMAND, SPOT, Shape
from node_pools.catalogue import ZONES, Offering

# The NodePool without a taint. Each of the others belongs to a team, whose pods select and tolerate it.
GENERAL = "general"
NAMESPACES = [f"team-{number}" for number in range(20)]
# The parts of all nodes that are in the teams' NodePools, and that are on demand.
TEAM_SHARE = ON_DEMAND_SHARE = 0.3
MILLICPUS = [50, 100, 100, 150, 200, 250, 250, 300, 400, 500, 500, 750, 1000, 1500, 2000]
MIB_PER_MILLICPU = [1, 2, 2, 3, 4, 4, 6, 8]
# Karpenter names at most this many instance types in a NodeClaim.
CLAIM_TYPES = 60
# A burst has this many new apps, or one for every two nodes of a small cluster.
BURST_APPS, BURST_REPLICAS = 50, 20


class Spread(Enum):
    """How the replicas of an app are kept apart."""

    NONE = auto()
    HARD_OVER_ZONES = auto()
    SOFT_OVER_HOSTS = auto()
    ANTI_AFFINITY = auto()


SPREAD_PERCENT = {Spread.NONE: 35, Spread.HARD_OVER_ZONES: 40, Spread.SOFT_OVER_HOSTS: 20, Spread.ANTI_AFFINITY: 5}


@dataclass(frozen=True)
class App:
    """A ReplicaSet or a DaemonSet."""

    name: str
    namespace: str
    requests: Shape
    kind: str = "ReplicaSet"
    replicas: int = 1
    node_pool: str = GENERAL
    needs_on_demand: bool = False
    spread: Spread = Spread.NONE


DAEMON_SETS = [
    App(name, "kube-system", Shape(millicpus, mib, 0), kind="DaemonSet")
    for name, millicpus, mib in [
        ("network", 50, 64),
        ("proxy", 100, 64),
        ("volumes", 30, 120),
        ("logs", 100, 200),
        ("metrics", 50, 100),
        ("identity", 10, 32),
    ]
]
# The pending pod that is timed. No node has room for it, and it avoids the nodes of earlier probes.
PROBE = App("probe", "default", Shape(70_000, 100_000, 0), spread=Spread.ANTI_AFFINITY)


class NodeGroup(NamedTuple):
    """The nodes that can run the same apps."""

    node_pool: str
    capacity_type: str


@dataclass
class Node:
    name: str
    group: NodeGroup
    zone: str
    # The app of each pod, including those of DaemonSets.
    pods: list[App] = field(default_factory=lambda: list(DAEMON_SETS))
    # What its NodeClaim allows. The first is the cheapest, and is the one that was launched.
    offerings: list[Offering] = field(default_factory=list)


@dataclass(frozen=True)
class Layout:
    offerings: list[Offering]
    node_pools: list[str]
    nodes: list[Node]
    apps: list[App]
    # Apps that have no pods yet, and are deployed all at once.
    burst: list[App]

    def describe(self) -> str:
        pods = sum(len(node.pods) for node in self.nodes)
        types = len({offering.instance_type for offering in self.offerings})
        return (
            f"{len(self.nodes):,} nodes, {pods:,} pods, {len(self.apps)} apps, and {len(self.node_pools)} NodePools "
            f"that each allow {len(self.offerings):,} offerings of {types} instance types."
        )


def generate_layout(offerings: list[Offering], node_count: int, pool_count: int, seed: int) -> Layout:
    """`offerings` must be sorted by price."""
    rng = random.Random(seed)
    teams = [f"team-{number}" for number in range(1, pool_count)]
    node_pools = [GENERAL, *teams]
    # The last team has no nodes yet. It deploys the burst, which would otherwise fit into the gaps of a large cluster.
    groups = generate_nodes(rng, node_count, teams[:-1])

    # Larger clusters have more apps, and also larger ones.
    app_count = min(900, 12 * node_count**0.56)
    apps: list[App] = []
    for nodes in groups.values():
        count = max(1, round(app_count * len(nodes) / node_count))
        names = [f"app-{len(apps) + number}" for number in range(count)]
        apps += fill_nodes(rng, nodes, names)

    all_nodes = [node for nodes in groups.values() for node in nodes]
    for node in all_nodes:
        node.offerings = choose_offerings(rng, node, offerings)

    burst = [
        generate_app(rng, f"burst-{number}", BURST_REPLICAS, NodeGroup(node_pools[-1], SPOT), BURST_REPLICAS)
        for number in range(min(BURST_APPS, math.ceil(node_count / 2)))
    ]
    return Layout(offerings, node_pools, all_nodes, apps, burst)


def generate_nodes(rng: random.Random, count: int, teams: list[str]) -> dict[NodeGroup, list[Node]]:
    """Divides empty nodes among NodePools, capacity types and zones. In a small cluster, some teams get none."""
    team_groups = [NodeGroup(team, ON_DEMAND if rng.random() < ON_DEMAND_SHARE else SPOT) for team in teams]
    node_groups = list(itertools.islice(itertools.cycle(team_groups), round(count * TEAM_SHARE)))
    general = count - len(node_groups)
    on_demand = round(general * ON_DEMAND_SHARE)
    node_groups += [NodeGroup(GENERAL, ON_DEMAND)] * on_demand + [NodeGroup(GENERAL, SPOT)] * (general - on_demand)

    groups: dict[NodeGroup, list[Node]] = defaultdict(list)
    for number, group in enumerate(node_groups):
        zone = ZONES[len(groups[group]) % len(ZONES)]
        groups[group].append(Node(f"{group.node_pool}-{number:05}", group, zone))
    return groups


def fill_nodes(rng: random.Random, nodes: list[Node], names: list[str]) -> list[App]:
    """Generates an app for each name, and puts their pods on the nodes of one group: 15 on each, in the mean."""
    # A few apps are large, and most are small.
    weights = [1 / (rank + 8) for rank in range(len(names))]
    replicas_per_weight = 15 * len(nodes) / sum(weights)
    by_zone = [[node for node in nodes if node.zone == zone] for zone in ZONES]

    apps = []
    for name, weight in zip(names, weights, strict=True):
        replicas = max(2, round(weight * replicas_per_weight))
        app = generate_app(rng, name, replicas, nodes[0].group, len(nodes))
        if app.spread is Spread.ANTI_AFFINITY:
            hosts = rng.sample(nodes, app.replicas)
        elif app.spread is Spread.HARD_OVER_ZONES:
            rng.shuffle(by_zone)
            hosts = [rng.choice(by_zone[replica % len(ZONES)]) for replica in range(app.replicas)]
        else:
            hosts = rng.choices(nodes, k=app.replicas)
        for node in hosts:
            node.pods.append(app)
        apps.append(app)
    return apps


def generate_app(rng: random.Random, name: str, replicas: int, group: NodeGroup, node_count: int) -> App:
    """An app that can run on `node_count` nodes of the group."""
    millicpus = rng.choice(MILLICPUS)
    mib = max(64, int(millicpus * rng.choice(MIB_PER_MILLICPU) * rng.uniform(0.8, 1.2)) // 32 * 32)

    # Leave out a constraint that these nodes could not meet.
    [spread] = rng.choices(list(SPREAD_PERCENT), list(SPREAD_PERCENT.values()))
    lacks_zones = spread is Spread.HARD_OVER_ZONES and node_count < len(ZONES)
    lacks_nodes = spread is Spread.ANTI_AFFINITY and node_count < replicas
    if lacks_zones or lacks_nodes:
        spread = Spread.NONE

    return App(
        name,
        rng.choice(NAMESPACES),
        Shape(millicpus, mib, 0),
        replicas=replicas,
        node_pool=group.node_pool,
        needs_on_demand=group.capacity_type == ON_DEMAND,
        spread=spread,
    )


def choose_offerings(rng: random.Random, node: Node, offerings: list[Offering]) -> list[Offering]:
    """One of the five cheapest offerings that hold the node's pods with a tenth to spare, and the next dearer ones."""
    millicpus = sum(app.requests.millicpus for app in node.pods)
    mib = sum(app.requests.mib for app in node.pods)
    needed = Shape(round(1.1 * millicpus), round(1.1 * mib), 0)
    suitable = (
        offering
        for offering in offerings
        if offering.zone == node.zone
        and offering.capacity_type == node.group.capacity_type
        and offering.holds(needed, len(node.pods))
    )
    skipped = rng.randrange(5)
    return list(itertools.islice(suitable, skipped, skipped + CLAIM_TYPES))


def is_for_probe(claim_types: list[str], offerings: list[Offering]) -> bool:
    """Whether a NodeClaim with these instance types can be for the probe, and not only for smaller pods."""
    return any(offering.instance_type == claim_types[0] and offering.holds(PROBE.requests) for offering in offerings)
