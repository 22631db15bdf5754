"""Prints the figures of several runs side by side."""

from collections.abc import Sequence
from statistics import median
from typing import NamedTuple

# The samples of each figure, by its title. Most figures have one sample.
Figures = dict[str, list[float]]


class Column(NamedTuple):
    title: str
    figures: Figures


def number(value: float) -> str:
    """Three significant digits, but no more than three decimals."""
    decimals = sum(abs(value) < limit for limit in (100, 10, 1))
    return f"{value:,.{decimals}f}"


def summary(samples: list[float] | None) -> str:
    """The median, and the range if there are several samples."""
    if not samples:
        return "-"
    spread = f" ({number(min(samples))} to {number(max(samples))})" if len(samples) > 1 else ""
    return number(median(samples)) + spread


def ratio(ours: list[float] | None, theirs: list[float] | None) -> str:
    return number(median(ours) / median(theirs)) if ours and theirs and median(theirs) else "-"


def comparison(columns: Sequence[Column]) -> str:
    """A Markdown table. With two columns, a third has the median of the first over that of the second."""
    has_ratio = len(columns) == 2
    rows = [["", *(column.title for column in columns), *(["ratio"] if has_ratio else [])]]
    for title in dict.fromkeys(title for column in columns for title in column.figures):
        samples = [column.figures.get(title) for column in columns]
        rows.append([title, *map(summary, samples), *([ratio(*samples)] if has_ratio else [])])

    widths = [max(3, *map(len, cells)) for cells in zip(*rows, strict=True)]
    rows.insert(1, ["-" * width for width in widths])
    return "\n".join(f"| {' | '.join(map(str.ljust, row, widths, strict=True))} |" for row in rows)
