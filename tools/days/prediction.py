"""Compares what `ostler savings --from` makes of a day under Karpenter with what both live days measured."""

import json
import subprocess
from dataclasses import dataclass
from pathlib import Path

from api import Json
from outcome import Failure, Outcome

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

    def is_within_goals(self) -> bool:
        return abs(self.actual.error) <= ACTUAL_GOAL and abs(self.predicted.error) <= PREDICTED_GOAL

    def __str__(self) -> str:
        return f"  actual:    {self.actual}\n  predicted: {self.predicted}"


def outcome(row: Json, speed: float) -> Outcome:
    """A row has real time, and an outcome that of the day."""
    median, p95, longest = (row[name] / 1000 * speed for name in ("wait_p50", "wait_p95", "wait_max"))
    return Outcome(row["cost"] * speed, row["launches"], row["evictions"], median, p95, longest)


def predict(ostler: Path, directory: Path, live: dict[str, Outcome], speed: float) -> Prediction:
    """Plays the recording with the file under which Ostler ran."""
    recording, file = directory / "karpenter" / RECORDING, directory / "ostler" / "ostler.yaml"
    command = [str(ostler), "savings", f"--from={recording}", f"--file={file}", "--json"]
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode:
        raise Failure(f"`ostler savings` failed: {done.stderr or done.stdout}")

    result = json.loads(done.stdout)
    actual = Pair(outcome(result["actual"], speed), live["Karpenter"])
    return Prediction(actual, Pair(outcome(result["rows"][0], speed), live["Ostler"]))
