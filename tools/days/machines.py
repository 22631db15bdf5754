"""The machine types that the autoscalers choose from, at EC2's on-demand list prices in us-east-1."""

import math
import random
import re
from typing import NamedTuple

GPU = "nvidia.com/gpu"
ZONE, HOST = "topology.kubernetes.io/zone", "kubernetes.io/hostname"
INSTANCE_TYPE, CAPACITY_TYPE = "node.kubernetes.io/instance-type", "karpenter.sh/capacity-type"
SPOT, ON_DEMAND = "spot", "on-demand"
BOOT_S = 60
# A spot price is about this part of the on-demand price. Its logarithm varies so much by family, by size and by zone.
SPOT_PART, SPOT_DEVIATIONS = 0.37, (0.13, 0.20, 0.08)


class Shape(NamedTuple):
    """What a pod requests, or a node offers."""

    millicpus: int
    mib: int
    gpus: int

    def quantities(self) -> dict[str, str]:
        return {"cpu": f"{self.millicpus}m", "memory": f"{self.mib}Mi"} | ({GPU: str(self.gpus)} if self.gpus else {})


class Machine(NamedTuple):
    cpus: int
    gib: int
    gpus: int
    price: float

    @property
    def allocatable(self) -> Shape:
        return Shape(self.cpus * 1000 - 200, int(self.gib * 1024 * 0.94) - 300, self.gpus)

    def holds(self, shape: Shape) -> bool:
        return all(needs <= has for needs, has in zip(shape, self.allocatable, strict=True))


def spot_price(name: str, zone: str, on_demand: float, seed: int) -> float:
    """A made-up spot price for an instance type such as `m6i.large` or `m6i-large`."""

    def factor(subject: str, deviation: float) -> float:
        return math.exp(deviation * max(-2, min(2, random.Random(f"{seed} {subject}").gauss(0, 1))))

    family = re.split("[.-]", name)[0]
    factors = map(factor, (family, name, name + zone), SPOT_DEVIATIONS, strict=True)
    return round(on_demand * SPOT_PART * math.prod(factors), 4)


SIZES = {"large": 2, "xlarge": 4} | {f"{count}xlarge": 4 * count for count in (2, 4, 8, 12, 16, 24, 32)}
CPU_TYPES = {
    f"{family}-{size}": Machine(cpus, cpus * gib_per_cpu, 0, round(cpus * price_per_cpu, 4))
    for family, gib_per_cpu, price_per_cpu in [("c6i", 2, 0.0425), ("m6i", 4, 0.048), ("r6i", 8, 0.063)]
    for size, cpus in SIZES.items()
}
GPU_TYPES = {
    "g5-xlarge": Machine(4, 16, 1, 1.006),
    "g5-2xlarge": Machine(8, 32, 1, 1.212),
    "g5-4xlarge": Machine(16, 64, 1, 1.624),
    "g5-8xlarge": Machine(32, 128, 1, 2.448),
    "g5-16xlarge": Machine(64, 256, 1, 4.096),
    "g5-12xlarge": Machine(48, 192, 4, 5.672),
    "g5-24xlarge": Machine(96, 384, 4, 8.144),
    "g5-48xlarge": Machine(192, 768, 8, 16.288),
}
