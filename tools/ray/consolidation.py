"""A peak and a steady stream of tasks, under Ostler with `consolidate` and under Ray's own autoscaler at the same time.

Run it with `make bench-consolidation`, whose sandbox ends the clusters afterwards.
"""

import argparse
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from libraries import Cluster

IDLE_TIMEOUT = 15
PROGRAM = """
import ray, time
from steady_stream import peak, stream
ray.init()
peak(nodes={nodes}, cpus=4)
stream(lambda: time.sleep(3), cpus=1, at_once=2 * {nodes} - 1, goes_on=lambda count: count < {tasks})
"""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ostler", type=Path)
    parser.add_argument("--smallest", action="store_true", help="only check that the benchmark runs")
    options = parser.parse_args()

    home = Path(tempfile.mkdtemp(prefix=""))
    seconds, nodes, tasks = (3, 1, 1) if options.smallest else (IDLE_TIMEOUT, 4, 420)
    clusters = [
        Cluster(home / "o", 6379, options.ostler.resolve(), seconds, cpus=4, consolidate=True),
        Cluster(home / "r", 6389, None, seconds, cpus=4),
    ]
    for cluster in clusters:
        cluster.start()

    program = PROGRAM.format(nodes=nodes, tasks=tasks)
    with ThreadPoolExecutor() as threads:
        ours, rays = threads.map(lambda cluster: cluster.measure_program("stream", program), clusters)

    print(f"{'':20}{'Ostler':>8}{'Ray':>8}")
    print(f"{'machine-seconds':20}{ours.machine_seconds:8.0f}{rays.machine_seconds:8.0f}")
    print(f"{'seconds to result':20}{ours.seconds_to_result:8.0f}{rays.seconds_to_result:8.0f}")
    is_cheap = ours.machine_seconds <= 0.75 * rays.machine_seconds
    is_fast = ours.seconds_to_result <= 1.05 * rays.seconds_to_result
    if not options.smallest and not (is_cheap and is_fast):
        sys.exit("The goal of 25% less machine time, with at most 5% more run time, is missed.")


if __name__ == "__main__":
    main()
