"""Compares what `ostler savings --from` makes of the recordings of a pair with what its live days measured."""

import json
import subprocess
from dataclasses import dataclass
from pathlib import Path

import autoscalers
from api import Json
from generate import Day
from machines import CAPACITY_TYPE, ZONE
from outcome import Failure, Outcome
from settings import Settings

# The directory of the recording, within that of the run.
RECORDING = "recording"
ACTUAL_GOAL, PREDICTED_GOAL = 0.01, 0.05


@dataclass(frozen=True)
class Pair:
    """A row of `ostler savings`, and the live run that it stands for."""

    row: Outcome
    live: Outcome

    @property
    def error(self) -> float:
        return self.row.bill / self.live.bill - 1

    def __str__(self) -> str:
        return (
            f"bill {self.row.bill:.2f} for {self.live.bill:.2f} ({self.error:+.1%}), "
            f"evictions {self.row.evictions} for {self.live.evictions}, "
            f"p95 wait {self.row.p95_wait:.0f} s for {self.live.p95_wait:.0f} s"
        )


@dataclass(frozen=True)
class Prediction:
    actual: Pair
    predicted: Pair
    # This begins with the same nodes as the live run, so it shows how much of the error is the simulator's.
    replayed: Pair

    def is_within_goals(self) -> bool:
        return abs(self.actual.error) <= ACTUAL_GOAL and abs(self.predicted.error) <= PREDICTED_GOAL

    def __str__(self) -> str:
        return (
            f"  Karpenter's day, as recorded:      {self.actual}\n"
            f"  Ostler's, from Karpenter's nodes:  {self.predicted}\n"
            f"  Ostler's, from its own recording:  {self.replayed}"
        )


def outcome(row: Json, speed: float) -> Outcome:
    """A row has real time, and an outcome that of the day."""
    median, p95, longest = (row[name] / 1000 * speed for name in ("wait_p50", "wait_p95", "wait_max"))
    return Outcome(row["cost"] * speed, row["launches"], row["evictions"], median, p95, longest)


def configuration(day: Day, settings: Settings) -> Json:
    """What the live Ostler makes of its NodePool. The recording's own conversion lacks the made-up instance types."""
    offerings = {
        f"{name}-{capacity_type}-{zone}": {
            "instance_type": name,
            "price": price,
            "resources": day.machines[name].allocatable.quantities() | {"pods": autoscalers.MAX_PODS},
            "labels": {ZONE: zone, CAPACITY_TYPE: capacity_type},
        }
        for name, zone, capacity_type, price in autoscalers.offerings(day, settings)
    }
    pool: Json = {"provider": "cloud", "max": 2000, "offerings": offerings}
    pool["scale_down"] = {"consolidate_after": autoscalers.consolidate_after(settings)}

    workload: Json = {"kind": "kubernetes", "pools": {"default": pool}} | autoscalers.ostler_timers(settings)
    workload["scale_down"]["budgets"] = {"default": {"nodes": autoscalers.BUDGET}}
    return {"workloads": {"cluster": workload}, "providers": {"cloud": {"type": "kwok"}}}


def savings(ostler: Path, recording: Path, file: Path) -> Json:
    command = [str(ostler), "savings", f"--from={recording}", f"--file={file}", "--json"]
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode:
        raise Failure(f"`ostler savings` failed: {(done.stderr or done.stdout)[-2000:]}")
    result: Json = json.loads(done.stdout)
    return result


def predict(ostler: Path, directory: Path, day: Day, settings: Settings, live: dict[str, Outcome]) -> Prediction:
    file = directory / "prediction.yaml"
    file.write_text(json.dumps(configuration(day, settings), indent=1))
    theirs, own = (savings(ostler, directory / side / RECORDING, file) for side in ("karpenter", "ostler"))
    return Prediction(
        actual=Pair(outcome(theirs["actual"], settings.speed), live["Karpenter"]),
        predicted=Pair(outcome(theirs["rows"][0], settings.speed), live["Ostler"]),
        replayed=Pair(outcome(own["rows"][0], settings.speed), live["Ostler"]),
    )
