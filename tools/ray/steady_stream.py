"""A peak, and then a steady stream of short tasks. Ray spreads the stream over the nodes of the peak."""

from collections.abc import Callable
from typing import Any

import ray


def workers() -> list[str]:
    return [node["NodeID"] for node in ray.nodes() if node["Alive"] and node["Resources"].get("CPU")]


def peak(nodes: int, cpus: int) -> None:
    group = ray.util.placement_group([{"CPU": cpus}] * nodes)
    if not group.wait(240):
        raise SystemExit("the nodes of the peak have not come")
    ray.util.remove_placement_group(group)


def stream(work: Callable[[], object], cpus: float, at_once: int, goes_on: Callable[[int], bool]) -> list[object]:
    """Returns the results. `goes_on` gets the number of tasks so far. A task that fails is not retried."""
    task: Any = ray.remote(num_cpus=cpus, max_retries=0)(work)
    running: list[Any] = []
    results: list[object] = []
    while goes_on(len(results) + len(running)):
        running.append(task.remote())
        if len(running) == at_once:
            ended, running = ray.wait(running)
            results += ray.get(ended)
    return [*results, *ray.get(running)]
