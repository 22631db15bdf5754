"""Sets up Ostler and Karpenter with the same machine types, each on a simulated cloud."""

import json
from pathlib import Path
from typing import NamedTuple

from api import Json
from generate import Day
from lab import Lab
from machines import BOOT_S, ZONE, Shape
from settings import Settings

# Both batch pods for this long, in real time.
BATCH_IDLE, BATCH_MAX = "500ms", "2s"
NODE_CLASS = {"group": "karpenter.kwok.sh", "kind": "KWOKNodeClass", "name": "default"}
MAX_PODS = {"pods": "110"}


class Autoscaler(NamedTuple):
    command: list[str | Path]
    environment: dict[str, str]
    # Whether its cloud makes nodes ready and runs their pods.
    has_kubelet: bool


def ostler(program: Path, lab: Lab, day: Day, settings: Settings) -> Autoscaler:
    """The timers are the defaults, compressed."""

    def compressed(seconds: float) -> str:
        return f"{round(seconds / settings.speed * 1000)}ms"

    provider, labels = "kwok", {}
    template: Json = {"boot": compressed(BOOT_S), "stop": "0s"}
    if settings.take_over:
        provider, labels = "nodeclaims", {"karpenter.sh/nodepool": "default"}
        template = {"node_class": NODE_CLASS, "node_pool": {"name": "default"}}

    pools = {
        f"{name}-{zone}": {
            "provider": "cloud",
            "max": 2000,
            "price": machine.price,
            "instance_type": name,
            "labels": labels | {ZONE: zone},
            "resources": machine.allocatable.quantities() | MAX_PODS,
            "template": template,
        }
        for name, machine in day.machines.items()
        for zone in day.zones
    }
    workload = {
        "kind": "kubernetes",
        "kubeconfig": str(lab.kubeconfig),
        "namespace": "default",
        "pools": pools,
        "batch": {"idle": BATCH_IDLE, "max": BATCH_MAX},
        # The scheduler needs real time to see a taint.
        "drain": {"settle": "200ms", "load_balancers": compressed(10)},
        "cost": {"lifetime": compressed(3600)},
        "scale_down": {
            "unneeded": compressed(900),
            "empty": compressed(60),
            "move_cost": compressed(600),
            "delay_after_add": "0s",
            "delay_after_failure": compressed(180),
            "pending_hold": compressed(900),
            **settings.scale_down(),
        },
    }
    config = {
        "workloads": {"main": workload},
        "providers": {"cloud": {"type": provider, "kubeconfig": str(lab.kubeconfig)}},
        "store": {"path": str(lab.directory / "ostler.db")},
    }
    file = lab.directory / "ostler.yaml"
    file.write_text(json.dumps(config, indent=1))
    return Autoscaler([program, "run", "-f", file], {}, has_kubelet=not settings.take_over)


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


def kwok_instance_type(name: str, capacity: dict[str, str], offerings: list[Json]) -> Json:
    return {
        "name": name,
        "architecture": "amd64",
        "operatingSystems": ["linux"],
        "resources": capacity,
        "offerings": offerings,
    }


def karpenter_environment(lab: Lab, instance_types: Path) -> dict[str, str]:
    return {
        "KUBECONFIG": str(lab.kubeconfig),
        "INSTANCE_TYPES_FILE_PATH": str(instance_types),
        "DISABLE_LEADER_ELECTION": "true",
    }


def karpenter(controllers: Path, lab: Lab, day: Day, settings: Settings) -> Autoscaler:
    """Creates one NodePool with all machine types."""
    install_karpenter(controllers, lab)
    on_demand = {"key": "karpenter.sh/capacity-type", "operator": "In", "values": ["on-demand"]}
    zones = [{"key": ZONE, "operator": "In", "values": [zone]} for zone in day.zones]
    named: Json = {"metadata": {"name": "default"}}
    pool = {
        "template": {"spec": {"requirements": [on_demand], "expireAfter": "Never", "nodeClassRef": NODE_CLASS}},
        "disruption": {
            "consolidationPolicy": settings.policy,
            "consolidateAfter": "0s",
            "budgets": [{"nodes": "100%"}],
        },
    }
    lab.api.create(
        "/apis/karpenter.sh/v1/nodepools", named | {"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "spec": pool}
    )

    types = [
        kwok_instance_type(
            name,
            kwok_capacity(machine.allocatable).quantities() | MAX_PODS,
            [{"Price": machine.price, "Available": True, "Requirements": [on_demand, zone]} for zone in zones],
        )
        for name, machine in day.machines.items()
    ]
    file = lab.directory / "instance-types.json"
    file.write_text(json.dumps(types, indent=1))
    environment = karpenter_environment(lab, file)
    environment |= {"BATCH_IDLE_DURATION": BATCH_IDLE, "BATCH_MAX_DURATION": BATCH_MAX}
    if settings.feature_gates:
        environment["FEATURE_GATES"] = settings.feature_gates
    return Autoscaler([controllers / "karpenter"], environment, has_kubelet=False)
