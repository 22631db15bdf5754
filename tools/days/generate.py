"""Generates the pods of a day from a seed."""

import math
import random
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from typing import NamedTuple

from machines import BOOT_S, CPU_TYPES, GPU_TYPES, Machine, Shape

HOUR, DAY = 3600, 86400
# The time from the start of a service's pod until it is ready.
STARTUP_S = 20


class Pod(NamedTuple):
    """A pod that is wanted from one second of the day to another."""

    app: str
    shape: Shape
    start: int
    end: int


class Scale(NamedTuple):
    """A change in the number of an app's pods."""

    at: int
    app: str
    shape: Shape
    replicas: int


def wave(at: float, peak_hour: float) -> float:
    """1 at the peak, and -1 twelve hours later."""
    return math.cos((at / HOUR - peak_hour) / 24 * 2 * math.pi)


def web(rng: random.Random, size: float) -> Iterator[Pod]:
    """Services that are scaled every ten minutes, to a load that follows the time of day."""
    for number in range(round(40 * size)):
        app = f"web-{number}"
        millicpus = rng.choice([100, 150, 250, 300, 500, 750, 1000, 1500, 2000])
        shape = Shape(millicpus, int(millicpus * rng.choice([1, 2, 2, 3, 4, 6]) * 1.024), 0)
        peak, peak_hour = rng.choice([3, 4, 6, 10, 20, 40]), rng.gauss(13, 2)
        starts: list[int] = []
        for at in range(rng.randrange(600), DAY, 600):
            wanted = max(2, round(peak * (0.65 + 0.35 * wave(at, peak_hour)) * rng.uniform(0.93, 1.07)))
            while len(starts) < wanted:
                starts.append(at if at >= 600 else 0)
            while len(starts) > wanted:
                yield Pod(app, shape, starts.pop(), at)
        yield from (Pod(app, shape, start, DAY) for start in starts)


def job_shape(rng: random.Random) -> Shape:
    (gpus,) = rng.choices([0, 1, 8], weights=[15, 84, 1])
    cpus = rng.choice({0: [8, 12, 16, 32], 1: [3, 3, 3, 4, 4, 8, 8, 12, 12, 16], 8: [64, 96]}[gpus])
    return Shape(cpus * 1000, cpus * rng.choice([2, 2, 3, 4, 4]) * 1024, gpus)


def job_length(rng: random.Random) -> float:
    """Half of the jobs take less than twelve minutes. One in fifty takes days, and these are most of what runs."""
    if rng.random() < 0.02:
        return rng.expovariate(1 / (8 * DAY))
    return max(30, rng.lognormvariate(math.log(700), 1.7))


def jobs(rng: random.Random, size: float) -> Iterator[Pod]:
    """250 jobs a day. They begin to arrive weeks earlier, so that the day starts with a cluster in use."""
    at, number = -40.0 * DAY, 0
    while at < DAY:
        yield Pod(f"job-{number}", job_shape(rng), int(at), int(at + job_length(rng)))
        at += rng.expovariate(250 * size / DAY * (1 + 0.45 * wave(at, 22)))
        number += 1


def mixed(rng: random.Random, size: float) -> Iterator[Pod]:
    """The web services, and build jobs of 3 to 25 minutes around 14:00."""
    yield from web(rng, size)
    for number in range(round(100 * size)):
        start = min(max(round(rng.gauss(14, 3) * HOUR), 600), DAY - 1800)
        cores = rng.choice([1, 2, 3.5])
        yield Pod(
            f"job-{number}", Shape(round(cores * 1000), round(cores * 2048), 0), start, start + rng.randrange(180, 1500)
        )


def eks(rng: random.Random, size: float) -> Iterator[Pod]:
    """The mixed day beside single replicas. Some of them may not be disrupted, and databases are tied to a zone."""
    yield from mixed(rng, size)
    for number in range(round(60 * size)):
        shape = Shape(rng.choice([20, 50, 100, 250]), rng.choice([64, 128, 256, 512]), 0)
        yield Pod(f"single-{number}" if number % 20 else f"single-pinned-{number}", shape, 0, DAY)
    for number in range(math.ceil(3 * size)):
        millicpus = rng.choice([500, 1000, 2000])
        for zone in "abc":
            yield Pod(f"single-zonal-{number}{zone}", Shape(millicpus, millicpus * 4, 0), 0, DAY)


class Habits(NamedTuple):
    """How a service of the mixed day is run. Each also has a disruption budget of a quarter of its replicas."""

    is_spread_over_zones: bool
    has_a_node_for_each_pod: bool
    rollouts: list[int]


def is_job(app: str) -> bool:
    return app.startswith("job-")


KINDS = {"jobs": jobs, "web": web, "mixed": mixed, "eks": eks}


@dataclass(frozen=True)
class Day:
    """Some hours of a generated day. Times count from the first of them."""

    kind: str
    seed: int
    hours: float
    # The share of the usual number of services or jobs.
    size: float
    # The second of the whole day at which these hours begin.
    first: int

    @staticmethod
    def part(kind: str, seed: int, hours: float, size: float) -> Day:
        """The hours start at 08:00 if they can, so that the load of the services rises and falls."""
        return Day(kind, seed, hours, size, first=min(8 * HOUR, DAY - round(hours * HOUR)))

    def after(self, seconds: int) -> Day:
        """The same hours without their first seconds."""
        return replace(self, hours=self.hours - seconds / HOUR, first=self.first + seconds)

    @property
    def is_jobs(self) -> bool:
        return self.kind == "jobs"

    @property
    def is_mixed(self) -> bool:
        return self.kind in ("mixed", "eks")

    @property
    def zones(self) -> str:
        """One letter for each."""
        return "abc" if self.is_mixed else "a"

    @property
    def daemon(self) -> Shape | None:
        """What the DaemonSets take of each node."""
        return Shape(300, 600, 0) if self.kind == "mixed" else None

    @cached_property
    def habits(self) -> dict[str, Habits]:
        rng, most = random.Random(-self.seed), Counter[str]()
        for scale in self.scales() if self.is_mixed else []:
            if scale.app.startswith("web-"):
                most[scale.app] = max(most[scale.app], scale.replicas)
        habits = {}
        for app, replicas in sorted(most.items()):
            times = (rng.randrange(9 * HOUR, 18 * HOUR) - self.first for _ in range(rng.choice([0, 0, 1, 2])))
            rollouts = sorted(at for at in times if 0 < at < self.seconds - 600)
            habits[app] = Habits(rng.random() < 0.4, replicas <= 4 and rng.random() < 0.4, rollouts)
        return habits

    @property
    def seconds(self) -> int:
        return round(self.hours * HOUR)

    @property
    def machines(self) -> dict[str, Machine]:
        return CPU_TYPES | GPU_TYPES if self.is_jobs else CPU_TYPES

    @cached_property
    def pods(self) -> list[Pod]:
        pods = (
            pod._replace(start=max(0, pod.start - self.first), end=min(self.seconds, pod.end - self.first))
            for pod in KINDS[self.kind](random.Random(self.seed), self.size)
        )
        return [pod for pod in pods if pod.start < pod.end]

    def scales(self) -> Iterator[Scale]:
        """In the order of time."""
        changes: Counter[tuple[int, str, Shape]] = Counter()
        for pod in self.pods:
            changes[pod.start, pod.app, pod.shape] += 1
            changes[pod.end, pod.app, pod.shape] -= 1
        replicas: Counter[str] = Counter()
        for (at, app, shape), change in sorted(changes.items()):
            replicas[app] += change
            if change and at < self.seconds:
                yield Scale(at, app, shape, replicas[app])

    def solo(self) -> float:
        """The bill if each pod had the cheapest machine of its own, paid from its boot."""
        return sum(
            min(machine.price for machine in self.machines.values() if machine.holds(pod.shape))
            * (min(pod.end + BOOT_S, self.seconds) - pod.start)
            / HOUR
            for pod in self.pods
        )
