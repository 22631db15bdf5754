"""Sets up Karpenter on its simulated cloud, and an Ostler that follows its NodePools."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from api import Json
from generate import Day
from lab import Lab
from machines import CAPACITY_TYPE, INSTANCE_TYPE, ON_DEMAND, SPOT, ZONE, Shape, spot_price
from manifests import NAMESPACES, requirement
from settings import Settings

# Both batch pods for this long, in real time.
BATCH_IDLE, BATCH_MAX = "500ms", "2s"
NODE_CLASS = {"group": "karpenter.kwok.sh", "kind": "KWOKNodeClass", "name": "default"}
MAX_PODS = "110"
OSTLER_NAMESPACE = "ostler"
# The NodePool of a live day has these settings, as many real ones do.
CONSOLIDATE_AFTER_S, BUDGET = 60, "10%"


class Autoscaler(NamedTuple):
    command: list[str | Path]
    environment: dict[str, str]


class Offering(NamedTuple):
    """An instance type in one zone, with one capacity type."""

    instance_type: str
    zone: str
    capacity_type: str
    price: float


def offerings(day: Day, settings: Settings) -> Iterator[Offering]:
    for name, machine in day.machines.items():
        for zone in day.zones:
            yield Offering(name, zone, ON_DEMAND, machine.price)
            if settings.spot:
                yield Offering(name, zone, SPOT, spot_price(name, zone, machine.price, day.seed))


def ostler_command(program: Path, directory: Path, provider: Json, **workload: object) -> list[str | Path]:
    """Writes the configuration that the chart has with `followNodePools=true`, with these further settings."""
    following = {"kind": "kubernetes", "follow_node_pools": True, "namespace": OSTLER_NAMESPACE}
    config = {
        "workloads": {"cluster": following | {"lease": {"name": "ostler"}} | workload},
        "providers": {"karpenter": provider},
        "store": {"kubernetes": {"namespace": OSTLER_NAMESPACE, "name": "ostler"}},
    }
    file = directory / "ostler.yaml"
    file.write_text(json.dumps(config, indent=1))
    return [program, "run", "-f", file]


def consolidate_after(settings: Settings) -> str:
    """Karpenter accepts only whole seconds."""
    return f"{round(CONSOLIDATE_AFTER_S / settings.speed)}s"


def ostler_timers(settings: Settings) -> Json:
    """The settings of a workload that has the default timers for a NodePool, divided by the speed."""

    def compressed(seconds: float) -> str:
        return f"{round(seconds / settings.speed * 1000)}ms"

    return {
        "batch": {"idle": BATCH_IDLE, "max": BATCH_MAX},
        # The scheduler needs at least 200 real milliseconds to see a taint.
        "drain": {"settle": compressed(max(2, 0.2 * settings.speed)), "load_balancers": compressed(10)},
        "cost": {"lifetime": compressed(3600)},
        "scale_down": {
            "unneeded": compressed(300),
            "empty": compressed(60),
            "move_cost": compressed(600),
            "delay_after_failure": compressed(180),
            "pending_hold": compressed(900),
            **settings.scale_down(),
        },
    }


def ostler(program: Path, lab: Lab, day: Day, settings: Settings) -> Autoscaler:
    """Ostler as the chart installs it, with compressed timers."""
    # Karpenter's simulated cloud exports no prices.
    lines = []
    for name, zone, capacity_type, price in offerings(day, settings):
        capacity = kwok_capacity(day.machines[name].allocatable).quantities() | {"pods": MAX_PODS}
        size = [capacity.pop("cpu"), capacity.pop("memory")]
        others = [f"{resource}={amount}" for resource, amount in capacity.items()]
        lines.append(" ".join([name, *size, f"{price:.4f}", zone, capacity_type, *others]))
    prices = lab.directory / "prices.txt"
    prices.write_text("\n".join(lines))

    lab.api.create(NAMESPACES, {"metadata": {"name": OSTLER_NAMESPACE}})
    command = ostler_command(program, lab.directory, {"prices_file": str(prices)}, **ostler_timers(settings))
    return Autoscaler(command, {"KUBECONFIG": str(lab.kubeconfig), "HOME": str(lab.directory)})


def install_karpenter(controllers: Path, lab: Lab) -> None:
    """Creates Karpenter's CRDs, and a node class of its simulated cloud."""
    for file in sorted((controllers / "karpenter-crds").glob("*.yaml")):
        definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
        lab.api.send("POST", definitions, file.read_bytes(), "application/yaml")
    lab.api.create(
        "/apis/karpenter.kwok.sh/v1alpha1/kwoknodeclasses",
        {"apiVersion": "karpenter.kwok.sh/v1alpha1", "kind": "KWOKNodeClass", "metadata": {"name": "default"}},
    )


def kwok_capacity(allocatable: Shape) -> Shape:
    """Karpenter's simulated cloud reserves 100m and 10Mi of each node."""
    return Shape(allocatable.millicpus + 100, allocatable.mib + 10, allocatable.gpus)


def kwok_offering(price: float, capacity_type: str, zone: str) -> Json:
    requirements = [requirement(CAPACITY_TYPE, capacity_type), requirement(ZONE, zone)]
    return {"Price": price, "Available": True, "Requirements": requirements}


def kwok_instance_type(name: str, capacity: dict[str, str], priced: list[Json]) -> Json:
    return {
        "name": name,
        "architecture": "amd64",
        "operatingSystems": ["linux"],
        "resources": capacity,
        "offerings": priced,
    }


def karpenter_environment(lab: Lab, instance_types: Path) -> dict[str, str]:
    return {
        "KUBECONFIG": str(lab.kubeconfig),
        "INSTANCE_TYPES_FILE_PATH": str(instance_types),
        "DISABLE_LEADER_ELECTION": "true",
    }


def node_pool(day: Day, settings: Settings) -> Json:
    """The only NodePool of a live day. It has all of the day's instance types."""
    requirements = [
        requirement(INSTANCE_TYPE, *day.machines),
        requirement(ZONE, *day.zones),
        requirement(CAPACITY_TYPE, ON_DEMAND, *([SPOT] if settings.spot else [])),
    ]
    spec = {
        "template": {"spec": {"requirements": requirements, "expireAfter": "Never", "nodeClassRef": NODE_CLASS}},
        "disruption": {
            "consolidationPolicy": settings.policy,
            "consolidateAfter": consolidate_after(settings),
            "budgets": [{"nodes": BUDGET}],
        },
    }
    return {"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": {"name": "default"}, "spec": spec}


def karpenter(controllers: Path, lab: Lab, day: Day, settings: Settings) -> Autoscaler:
    """Creates the NodePool, and returns how to start Karpenter."""
    install_karpenter(controllers, lab)
    lab.api.create("/apis/karpenter.sh/v1/nodepools", node_pool(day, settings))

    priced: dict[str, list[Json]] = {name: [] for name in day.machines}
    for name, zone, capacity_type, price in offerings(day, settings):
        priced[name].append(kwok_offering(price, capacity_type, zone))
    types = [
        kwok_instance_type(name, kwok_capacity(machine.allocatable).quantities() | {"pods": MAX_PODS}, priced[name])
        for name, machine in day.machines.items()
    ]
    file = lab.directory / "instance-types.json"
    file.write_text(json.dumps(types, indent=1))

    # Ostler replaces spot nodes with cheaper ones, which Karpenter does only with this gate.
    feature_gates = ["SpotToSpotConsolidation=true", *filter(None, [settings.feature_gates])]
    environment = karpenter_environment(lab, file) | {
        "BATCH_IDLE_DURATION": BATCH_IDLE,
        "BATCH_MAX_DURATION": BATCH_MAX,
        "FEATURE_GATES": ",".join(feature_gates),
        # Rarer garbage collection leaves more CPU time for the other pairs on this host.
        "GOGC": "400",
    }
    return Autoscaler([controllers / "karpenter"], environment)
