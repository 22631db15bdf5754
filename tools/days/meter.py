"""Measures a live day from the events of its nodes and pods. All times are seconds of the day."""

import math
from collections import Counter
from dataclasses import dataclass

from generate import HOUR
from outcome import Outcome


@dataclass
class Rental:
    """A node is paid for while its object exists, whatever its conditions and taints."""

    price: float
    created: float
    deleted: float = math.inf


class Meter:
    """Counts only what happens after `begin` and until `end`."""

    def __init__(self, begin: int, end: int) -> None:
        self.begin, self.end = begin, end
        self.rentals: dict[str, Rental] = {}
        self.waits: list[float] = []
        self.evictions = 0
        self.lowest_ready_share = 1.0
        self._wanted = Counter[str]()
        self._ready = Counter[str]()
        # For each service, how many of its wanted replicas have been ready at once. New replicas that are still
        # starting are no loss, so they count only from then on.
        self._reached = Counter[str]()

    def is_running(self, now: float) -> bool:
        return self.begin < now <= self.end

    def add_wait(self, created: float, now: float) -> None:
        """A pod that was created in time counts even if it runs only after the end."""
        if self.is_running(created):
            self.waits.append(now - created)

    def add_eviction(self, now: float) -> None:
        if self.is_running(now):
            self.evictions += 1

    def set_replicas(self, app: str, replicas: int) -> None:
        self._wanted[app] = replicas
        self._update_reached(app)

    def add_ready_pods(self, app: str, change: int, now: float) -> None:
        """`change` is 1 for a pod that has become ready, and -1 for one that no longer is."""
        self._ready[app] += change
        self._update_reached(app)
        if self.is_running(now) and self._reached[app]:
            self.lowest_ready_share = min(self.lowest_ready_share, self._ready[app] / self._reached[app])

    def _update_reached(self, app: str) -> None:
        self._reached[app] = min(self._wanted[app], max(self._reached[app], self._ready[app]))

    def outcome(self, now: float) -> Outcome:
        """The figures so far. `now` must not be after the end."""
        bill = 0.0
        for rental in self.rentals.values():
            seconds = min(rental.deleted, now) - max(rental.created, self.begin)
            bill += rental.price * max(seconds, 0) / HOUR
        launches = sum(self.is_running(rental.created) for rental in self.rentals.values())

        waits = sorted(self.waits) or [0]
        median, p95 = waits[len(waits) // 2], waits[len(waits) * 95 // 100]
        has_services = bool(self._wanted)
        ready_share = self.lowest_ready_share if has_services else None
        return Outcome(bill, launches, self.evictions, median, p95, waits[-1], ready_share)
