"""Plays a day with `ostler sim`."""

import json
import math
import subprocess
from collections.abc import Iterator
from pathlib import Path

import eks
from api import Json
from generate import HOUR, STARTUP_S, Day, is_job
from machines import BOOT_S, HOST, ZONE
from outcome import Failure, Outcome
from settings import Settings


def events(day: Day) -> Iterator[Json]:
    if day.daemon:
        yield {"at": "0s", "event": "daemon_set", "requests": day.daemon.quantities()}
    scales = list(day.scales())
    for scale in scales:
        event: Json = {"at": f"{scale.at}s", "event": "pods", "app": scale.app, "replicas": scale.replicas}
        event |= {"requests": scale.shape.quantities(), "job": is_job(scale.app)}
        if habits := day.habits.get(scale.app):
            event |= {"startup": f"{STARTUP_S}s", "min_available": scale.replicas - math.ceil(scale.replicas / 4)}
            event |= {"spread": ZONE} if habits.is_spread_over_zones else {}
            event |= {"anti_affinity": HOST} if habits.has_a_node_for_each_pod else {}
        yield event
    for app, habits in day.habits.items():
        for at in habits.rollouts:
            replicas = [scale.replicas for scale in scales if scale.app == app and scale.at <= at][-1]
            yield {"at": f"{at}s", "event": "pods", "app": app, "replicas": replicas, "rollout": True}


def scenario(day: Day, settings: Settings, boot_s: int) -> str:
    pools = {
        f"{name}-{zone}": {
            "provider": "cloud",
            "resources": machine.allocatable.quantities(),
            "max": 2000,
            "price": machine.price,
            "labels": {ZONE: zone},
        }
        for name, machine in day.machines.items()
        for zone in day.zones
    }
    whole = {
        "end": f"{day.seconds}s",
        "providers": {"cloud": {"boots": f"{boot_s}s", "stops": "10s"}},
        "workloads": {"main": {"kind": "kubernetes", "pools": pools, "scale_down": settings.scale_down()}},
        "timeline": list(events(day)),
    }
    return json.dumps(whole, indent=1)


def simulate(
    day: Day, settings: Settings, ostler: Path, directory: Path, boot_s: int = BOOT_S
) -> tuple[Outcome, float]:
    """Returns the outcome and the floor."""
    file = directory / "scenario.yaml"
    if day.kind == "eks":
        text, fee = eks.scenario(day, events(day), ostler, settings), eks.FEE
    else:
        text, fee = scenario(day, settings, boot_s), 0
    file.write_text(text)

    done = subprocess.run([ostler, "sim", file, "--format", "json"], capture_output=True, text=True)
    if done.returncode:
        raise Failure(f"`ostler sim {file}` exited with {done.returncode}:\n{(done.stdout + done.stderr)[-2000:]}")
    score = json.loads(done.stdout)["score"]
    bill = score["cost"] / 1e6 + fee * score["machine_seconds"] / HOUR
    median, p95, longest = (score[name] / 1000 for name in ("wait_p50", "wait_p95", "wait_max"))
    # Older releases, which are of interest for comparison, report neither evictions nor the floor.
    outcome = Outcome(bill, score["machines"], score.get("evictions"), median, p95, longest)
    return outcome, score.get("floor", 0) / 1e6
