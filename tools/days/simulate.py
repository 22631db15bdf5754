"""Plays a day with `ostler sim`."""

import json
import subprocess
from pathlib import Path

from generate import Day
from machines import BOOT_S
from outcome import Failure, Outcome


def scenario(day: Day, boot_s: int) -> str:
    pools = {
        name: {"provider": "cloud", "resources": machine.allocatable.quantities(), "max": 2000, "price": machine.price}
        for name, machine in day.machines.items()
    }
    timeline = [
        {
            "at": f"{scale.at}s",
            "event": "pods",
            "app": scale.app,
            "replicas": scale.replicas,
            "requests": scale.shape.quantities(),
            "job": day.is_jobs,
        }
        for scale in day.scales()
    ]
    whole = {
        "end": f"{day.seconds}s",
        "providers": {"cloud": {"boots": f"{boot_s}s", "stops": "10s"}},
        "workloads": {"main": {"kind": "kubernetes", "pools": pools}},
        "timeline": timeline,
    }
    return json.dumps(whole, indent=1)


def simulate(day: Day, ostler: Path, directory: Path, boot_s: int = BOOT_S) -> tuple[Outcome, float]:
    """Returns the outcome and the floor."""
    file = directory / "scenario.yaml"
    file.write_text(scenario(day, boot_s))
    done = subprocess.run([ostler, "sim", file, "--format", "json"], capture_output=True, text=True)
    if done.returncode:
        raise Failure(f"`ostler sim {file}` exited with {done.returncode}:\n{(done.stdout + done.stderr)[-2000:]}")
    score = json.loads(done.stdout)["score"]
    waits = (score[name] / 1000 for name in ("wait_p50", "wait_p95", "wait_max"))
    # Older releases, which are of interest for comparison, report neither evictions nor the floor.
    return Outcome(score["cost"] / 1e6, score["machines"], score.get("evictions"), *waits), score.get("floor", 0) / 1e6
