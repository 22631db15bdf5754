"""Compares what `ostler savings --from` makes of the recordings of a pair with what its live days measured."""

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


def savings(ostler: Path, directory: Path, recorded: str) -> Json:
    """Plays the recording of one autoscaler with the file under which Ostler ran."""
    recording, file = directory / recorded / RECORDING, directory / "ostler" / "ostler.yaml"
    command = [str(ostler), "savings", f"--from={recording}", f"--file={file}", "--json"]
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode:
        raise Failure(f"`ostler savings` failed: {done.stderr or done.stdout}")
    result: Json = json.loads(done.stdout)
    return result


def predict(ostler: Path, directory: Path, live: dict[str, Outcome], speed: float) -> Prediction:
    theirs, own = savings(ostler, directory, "karpenter"), savings(ostler, directory, "ostler")
    return Prediction(
        actual=Pair(outcome(theirs["actual"], speed), live["Karpenter"]),
        predicted=Pair(outcome(theirs["rows"][0], speed), live["Ostler"]),
        replayed=Pair(outcome(own["rows"][0], speed), live["Ostler"]),
    )
