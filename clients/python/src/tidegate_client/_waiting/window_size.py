"""Decides how many jobs of a wait queue may have a call in flight.

A further job may call beside the others if three conditions hold:

- There are fewer calls in flight than the window allows. As in TCP, each allowed answer widens the window by one, and
  each denial halves it. So processes that compete for a few units do not all ask for the same ones.
- The last allowed answer has reported room, which is unused capacity of the limits, for all of them.
- Under a leaky bucket, its gap has passed since the previous call.
"""

import math
import time

from .._requests import Cost
from .._transport.call_queue import MAX_IN_FLIGHT
from .reply import Room

CATCH_UP_SECONDS = 0.002
"""A late timer must not lower the pace, so later calls make up for this much."""


class WindowSize:
    """The congestion control of one wait queue. The caller must hold a lock."""

    def __init__(self) -> None:
        self._max_calls = 0.0
        # Whether jobs that called together were denied, as happens if other processes take the same room.
        # From then on, the window grows only by one in each round trip.
        self._has_overshot = False
        # The capacity that the last allowed answer has reported. A denial ends it.
        self._room: Room | None = None
        # The room counts jobs of this cost.
        self._room_cost: Cost = 1
        # Under a leaky bucket, the earliest monotonic time of the next call.
        self._gap_ends_at = 0.0

    def time_until_send(self, costs: list[Cost]) -> float:
        """Return the seconds until calls with these costs may all be in flight; infinity if they do not fit."""
        if self._room is None or len(costs) > self._max_calls:
            return math.inf
        if sum(_relative_cost(cost, self._room_cost) for cost in costs) > self._room.jobs:
            return math.inf
        return max(self._gap_ends_at - time.monotonic(), 0)

    def record_call(self, cost: Cost, *, is_alone: bool) -> None:
        """Keep the gap of a leaky bucket after a call that is about to be sent."""
        now = time.monotonic()
        self._gap_ends_at = now if is_alone else max(self._gap_ends_at, now - CATCH_UP_SECONDS)
        if self._room and self._room.gap:
            self._gap_ends_at += self._room.gap * _relative_cost(cost, self._room_cost)

    def grow(self, room: Room | None, cost: Cost) -> None:
        """Record that a job with this cost was allowed, and the room that its answer has reported."""
        self._room = room
        self._room_cost = cost
        growth = 1 / max(self._max_calls, 1) if self._has_overshot else 1
        # Further calls would only wait in the client's call queue, where the newest goes first.
        self._max_calls = min(self._max_calls + growth, MAX_IN_FLIGHT)

    def shrink(self, *, was_alone: bool) -> None:
        """Record a denial."""
        self._room = None
        self._max_calls //= 2
        if not was_alone:
            self._has_overshot = True


def _relative_cost(cost: Cost, reference: Cost) -> float:
    """Return how many jobs of the cost `reference` a job counts as: 3,000 tokens count as 30 jobs of 100.

    A smaller job counts as a whole one, because another limit may count requests.
    """
    if isinstance(cost, int) and isinstance(reference, int):
        return _ratio(cost, reference)

    units = [*_units_in(cost), *_units_in(reference)]
    return max((_ratio(_amount_in(cost, unit), _amount_in(reference, unit)) for unit in units), default=1)


def _ratio(amount: int, reference: int) -> float:
    if amount <= reference:
        return 1
    return amount / reference if reference else math.inf


def _units_in(cost: Cost) -> list[str]:
    return list(cost) if isinstance(cost, dict) else []


def _amount_in(cost: Cost, unit: str) -> int:
    return cost if isinstance(cost, int) else cost.get(unit, 0)
