"""The parts of the suite, and the tiers that they belong to."""

from collections.abc import Callable, Coroutine

import lints
import long
import short
from quick import quick
from suite import Suite

Part = Callable[[Suite], Coroutine[None, None, None]]


def by_name(*parts: Part) -> dict[str, Part]:
    return {part.__name__.replace("_", "-"): part for part in parts}


SHORT = by_name(short.main_paths, short.rust, short.docs)
# A run with a deadline begins with two neighbours in this list. With empty caches, a part that compiles Kubernetes
# may not finish in time, so each stands between two brief ones.
LONG = by_name(
    long.kuberay,
    long.days,
    long.kubernetes,
    long.polars,
    long.ray,
    long.oldest_kubernetes,
    long.benchmarks,
    long.browser,
    long.node_pools,
    long.providers,
    long.dist,
    lints.go_vet,
    long.tools,
    long.site,
)
PARTS = SHORT | by_name(lints.lint) | LONG | by_name(quick)
TIERS = {"short": [*SHORT], "long": [*LONG], "all": [*SHORT, "lint", *LONG]}


def select(names: list[str], rotation: int) -> list[str]:
    """The parts with these names or in these tiers. `rotation` is any number, and chooses which comes first."""
    named = {part for name in names for part in TIERS.get(name, [name])}
    parts = [part for part in PARTS if part in named]
    first = rotation % len(parts)
    return parts[first:] + parts[:first]
