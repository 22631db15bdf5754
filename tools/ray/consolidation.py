"""A peak and the lighter work after it, under Ostler with `consolidate` and beside it under Ray's own autoscaler.

Run it with `make bench-consolidation`, whose sandbox ends the clusters afterwards.
"""

import argparse
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from libraries import Cluster, Outcome, compare

IDLE_TIMEOUT = 15
# Importing Tune takes seconds, in which the nodes of the peak would be idle. So that comes first.
PEAK = """
import ray, ray.tune, time
from library_programs import sweep
from steady_stream import peak, stream
ray.init()
peak(nodes={nodes}, cpus=4)
"""
STREAM = """
def task(): time.sleep({seconds}); return bytes(200_000)
stream(task, cpus=1, at_once={at_once}, goes_on=lambda count: count < {count})
"""
SWEEP = """
sweep(trials={count}, at_once={at_once}, work=lambda: time.sleep({seconds}))
"""


@dataclass(frozen=True)
class Work:
    """The work after the peak: `count` tasks or trials of one CPU and `seconds` each, `at_once` at a time."""

    program: str
    count: int
    at_once: int
    seconds: int


WORK = {
    "stream": Work(STREAM, count=420, at_once=7, seconds=3),
    "sweep": Work(SWEEP, count=18, at_once=3, seconds=20),
}


def race(clusters: list[Cluster], name: str, program: str, runs: int) -> bool:
    """Prints the figures of one kind of work. Returns whether their medians meet the goal."""
    ours: list[Outcome] = []
    rays: list[Outcome] = []
    for _ in range(runs):
        with ThreadPoolExecutor() as threads:
            under_ostler, under_ray = threads.map(lambda cluster: cluster.measure_program(name, program), clusters)
        ours.append(under_ostler)
        rays.append(under_ray)

    machine_seconds = [[outcome.machine_seconds for outcome in side] for side in (ours, rays)]
    seconds_to_result = [[outcome.seconds_to_result for outcome in side] for side in (ours, rays)]
    compare(f"{name}, machine-seconds", *machine_seconds)
    compare(f"{name}, seconds to result", *seconds_to_result)
    is_cheap = median(machine_seconds[0]) <= 0.7 * median(machine_seconds[1])
    is_fast = median(seconds_to_result[0]) <= 1.05 * median(seconds_to_result[1])
    return is_cheap and is_fast


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ostler", type=Path)
    parser.add_argument("--smallest", action="store_true", help="only check that the benchmark runs")
    parser.add_argument("--runs", type=int, default=1)
    parser.add_argument("--only", choices=WORK)
    options = parser.parse_args()

    home = Path(tempfile.mkdtemp(prefix=""))
    seconds, nodes = (3, 1) if options.smallest else (IDLE_TIMEOUT, 4)
    clusters = [
        Cluster(home / "o", 6379, options.ostler.resolve(), seconds, cpus=4, consolidate=True),
        Cluster(home / "r", 6389, None, seconds, cpus=4),
    ]
    for cluster in clusters:
        cluster.start()

    print(f"{'median (range)':30}{'Ostler':20}Ray")
    missed = []
    for name in [options.only] if options.only else WORK:
        work = WORK[name]
        count = 1 if options.smallest else work.count
        after_peak = work.program.format(count=count, at_once=work.at_once, seconds=work.seconds)
        program = PEAK.format(nodes=nodes) + after_peak
        if not race(clusters, name, program, options.runs):
            missed.append(name)
    if missed and not options.smallest:
        sys.exit(f"The goal of 30% less machine time, with at most 5% more run time, is missed: {', '.join(missed)}.")


if __name__ == "__main__":
    main()
