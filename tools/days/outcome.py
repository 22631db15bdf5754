"""What a run measures, and the table that shows it."""

from collections.abc import Sequence
from statistics import median
from typing import NamedTuple

from generate import Day

COLUMNS = [
    *("day", "autoscaler", "pods", "bill", "floor", "over floor", "solo", "over solo"),
    *("launches", "evictions", "median wait", "p95 wait", "longest wait", "least ready"),
]
WIDTHS = [max(len(column), 7) for column in COLUMNS]


class Failure(Exception):
    """A run gave no result."""


class Outcome(NamedTuple):
    bill: float
    launches: int
    evictions: int | None
    # These are seconds of the day, however fast it was played.
    median_wait: float
    p95_wait: float
    longest_wait: float
    # The lowest share of any service's replicas that was ready. Only live days measure it.
    lowest_ready_share: float | None = None


def print_cells(cells: Sequence[object]) -> None:
    print("|", " | ".join(str(cell).rjust(width) for cell, width in zip(cells, WIDTHS, strict=True)), "|", flush=True)


def print_head() -> None:
    print_cells(COLUMNS)
    print_cells(["-" * width for width in WIDTHS])


def print_row(day: Day, autoscaler: str, outcome: Outcome, floor: float) -> None:
    def compared(yardstick: float) -> list[str]:
        return [f"{yardstick:.2f}", f"{outcome.bill / yardstick:.3f}"] if yardstick else ["-", "-"]

    costs = [f"{outcome.bill:.2f}", *compared(floor), *compared(day.solo() if day.is_jobs else 0)]
    waits = [f"{wait:.0f} s" for wait in (outcome.median_wait, outcome.p95_wait, outcome.longest_wait)]
    counts = [outcome.launches, "-" if outcome.evictions is None else outcome.evictions]
    ready = "-" if outcome.lowest_ready_share is None else f"{outcome.lowest_ready_share * 100:.0f} %"
    print_cells([f"{day.kind} {day.seed}", autoscaler, len(day.pods), *costs, *counts, *waits, ready])


def ratios(pairs: Sequence[tuple[float | None, float | None]]) -> str:
    """The median and the range. A difference within the range is called level, unless every pair is a loss."""
    each = [ours / theirs for ours, theirs in pairs if ours is not None and theirs]
    if len(each) < 2:
        return f"{each[0]:.3f} in one pair" if each else "-"
    middle, low, high = median(each), min(each), max(each)
    is_level = abs(middle - 1) <= high - low and low <= 1
    return f"{middle:.3f} ({low:.3f} to {high:.3f}{', level' if is_level else ''})"


def comparison(pairs: Sequence[tuple[Outcome, Outcome]]) -> str:
    figures: dict[str, Sequence[tuple[float | None, float | None]]] = {
        "bill": [(ours.bill, theirs.bill) for ours, theirs in pairs],
        "evictions": [(ours.evictions, theirs.evictions) for ours, theirs in pairs],
        "p95 wait": [(ours.p95_wait, theirs.p95_wait) for ours, theirs in pairs],
    }
    return ", ".join(f"{name} {ratios(each)}" for name, each in figures.items())
