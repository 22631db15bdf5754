"""The offerings that every NodePool allows: EC2's types of the categories c, m and r, spot and on demand."""

import json
import random
import subprocess
from dataclasses import dataclass
from pathlib import Path

from api import Json
from machines import CAPACITY_TYPE, INSTANCE_TYPE, ON_DEMAND, SPOT, ZONE, Shape
from manifests import requirement
from outcome import Failure

EFA = "vpc.amazonaws.com/efa"
ZONES = ["us-east-1a", "us-east-1b", "us-east-1c"]

# Every provider of Karpenter knows these labels.
COMMON_REQUIREMENTS = [
    requirement("kubernetes.io/arch", "amd64"),
    requirement(CAPACITY_TYPE, SPOT, ON_DEMAND),
    requirement(ZONE, *ZONES),
]
EC2_REQUIREMENTS = [
    *COMMON_REQUIREMENTS,
    requirement("karpenter.k8s.aws/instance-category", "c", "m", "r"),
    requirement("karpenter.k8s.aws/instance-generation", "2", operator="Gt"),
]


@dataclass(frozen=True)
class Offering:
    """An instance type in one zone, with one capacity type."""

    instance_type: str
    capacity_type: str
    zone: str
    price: float
    labels: dict[str, str]
    # The allocatable resources of a node.
    shape: Shape
    max_pods: int
    storage_bytes: int

    def holds(self, requests: Shape, pods: int = 1) -> bool:
        return requests.millicpus <= self.shape.millicpus and requests.mib <= self.shape.mib and pods <= self.max_pods

    def allocatable(self) -> dict[str, str]:
        return self.shape.quantities() | {"pods": str(self.max_pods), "ephemeral-storage": str(self.storage_bytes)}


def load_offerings(ostler: Path, directory: Path) -> list[Offering]:
    """Asks `ostler offerings` for the built-in types, and makes up spot prices. The cheapest offering is first."""
    pool = {"provider": "cloud", "max": 1, "requirements": EC2_REQUIREMENTS}
    config = {
        "workloads": {"cluster": {"kind": "kubernetes", "pools": {"all": pool}}},
        "providers": {"cloud": {"type": "kwok"}},
    }
    file = directory / "offerings.yaml"
    file.write_text(json.dumps(config))
    command = [str(ostler), "offerings", str(file), "--json"]
    done = subprocess.run(command, env={"HOME": str(directory)}, capture_output=True, text=True)
    if done.returncode:
        raise Failure(f"`ostler offerings` exited with {done.returncode}:\n{done.stderr[-2000:]}")

    # Leave out the types that have no list price, and the second variant of those that can have an EFA.
    rows = [row for row in json.loads(done.stdout) if row["source"] != "estimated" and EFA not in row["resources"]]
    offerings = [parse_offering(row) for row in rows]
    return sorted(offerings, key=lambda offering: (offering.price, offering.instance_type, offering.zone))


def parse_offering(row: Json) -> Offering:
    name, capacity_type, zone = row["instance_type"], row["capacity_type"], row["zone"]
    price = row["price"]
    if capacity_type == SPOT:
        # A spot price is 30 to 60 % of the list price. It differs most by family, and a little by size and zone.
        family = name.partition(".")[0]
        price *= random.Random(family).uniform(0.35, 0.55) * random.Random(name + zone).uniform(0.9, 1.1)

    labels = {key: value for key, value in row["labels"].items() if not key.startswith("ostler.dev/")}
    amounts = {resource: float(amount) for resource, amount in row["resources"].items()}
    return Offering(
        name,
        capacity_type,
        zone,
        round(price, 4),
        labels | {INSTANCE_TYPE: name, CAPACITY_TYPE: capacity_type, ZONE: zone},
        Shape(round(amounts["cpu"] * 1000), int(amounts["memory"]) // 2**20, 0),
        int(amounts["pods"]),
        int(amounts["ephemeral-storage"]),
    )


def price_table(offerings: list[Offering], factor: float = 1) -> str:
    """All prices times `factor`, in the format of docs/reference/prices.md."""
    return "".join(
        f"{offering.instance_type} {offering.price * factor:.4f} {offering.zone} {offering.capacity_type}\n"
        for offering in offerings
    )
