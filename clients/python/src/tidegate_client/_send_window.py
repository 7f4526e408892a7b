"""Lets the first jobs of a wait queue call the service at once, so that they do not wait for each other's answers."""

import math
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass

from ._call_queue import MAX_IN_FLIGHT
from ._decision import Cost, Decision, Json, Room, denied_index, requests_in

CATCH_UP_SECONDS = 0.002
"""A late timer must not lower the pace, so later calls make up for this much."""


@dataclass(frozen=True)
class Reply:
    decision: Decision
    asked: float
    """When its call was sent."""


@dataclass(kw_only=True)
class Asker:
    """A job, from the start of its call until it takes a reply."""

    arrival: int
    body: Json
    index: int
    """Of the request that belongs to the job's queue."""
    wake: Callable[[], object]
    is_waiting: bool = False
    """Whether its own call has ended, and it sleeps until it can take a reply."""
    reply: Reply | None = None

    @property
    def cost(self) -> Cost:
        return cost_of(requests_in(self.body)[self.index])


class SendWindow:
    """The calls in flight of one wait queue.

    Its first job may always call. The next one may call beside it if the last allowed answer had room for all of them,
    and if the window is large enough. As in TCP, each allowed answer widens the window by one, and each denial halves
    it. Once it has overshot, it grows only by one in each round trip. So processes that compete for a few units do not
    all ask for the same ones.

    The service may deny one call and allow the next. So that no job loses its turn to a younger one, equal jobs pool
    their replies: the oldest gets an allowed one, and the youngest gets a denial. Jobs take their replies in order.
    """

    def __init__(self, lock: threading.RLock) -> None:
        self._lock = lock
        self._askers: dict[int, Asker] = {}
        self._size = 0.0
        # Whether jobs that called together were denied, as happens if other processes take the same room.
        self._has_overshot = False
        self._room: Room | None = None
        # The room counts jobs of this cost.
        self._room_cost: Cost = 1
        # Under a leaky bucket, the earliest time of the next call.
        self._next_slot = 0.0

    def is_asking(self, arrival: int) -> bool:
        return arrival in self._askers

    def time_until_send(self, cost: Cost) -> float:
        """Returns the seconds until a job may call beside the others; infinity if that depends on a further answer."""
        with self._lock:
            if self._room is None or len(self._askers) + 1 > self._size:
                return math.inf

            costs = [cost, *(asker.cost for asker in self._in_order())]
            if sum(relative_cost(one, self._room_cost) for one in costs) > self._room.jobs:
                return math.inf
            return max(self._next_slot - time.monotonic(), 0)

    def enter(self, asker: Asker) -> None:
        """Counts the call that a job is about to make. The job must end with take() or withdraw()."""
        with self._lock:
            now = time.monotonic()
            self._next_slot = max(self._next_slot, now - CATCH_UP_SECONDS) if self._askers else now
            if self._room and self._room.gap:
                self._next_slot += self._room.gap * relative_cost(asker.cost, self._room_cost)
            self._askers[asker.arrival] = asker

    def deliver(self, sender: Asker, reply: Reply) -> Reply | None:
        """Passes the reply to a call on to the job that is due. Returns it if all equal jobs have a reply."""
        with self._lock:
            self._resize(sender, reply.decision)
            spare = self._hand_over(reply, sender.body)
            self._wake_oldest()
            return spare

    def take(self, asker: Asker) -> Reply | None:
        """Returns the reply for a job, or None while it must wait for the call of another."""
        with self._lock:
            if asker.reply is None or asker.arrival != min(self._askers):
                asker.is_waiting = True
                return None
            del self._askers[asker.arrival]
            self._wake_oldest()
            return asker.reply

    def withdraw(self, asker: Asker) -> Reply | None:
        """Removes a job that has not taken its reply. Returns that reply if no equal job needs it."""
        with self._lock:
            if self._askers.pop(asker.arrival, None) is None:
                return None
            # If this job's own call was interrupted, an equal job would otherwise wait for it for ever.
            spare = self._hand_over(asker.reply, asker.body) if asker.reply else None
            self._wake_oldest()
            return spare

    def _hand_over(self, reply: Reply, body: Json) -> Reply | None:
        equals = [asker for asker in self._in_order() if asker.reply is None and asker.body == body]
        if not equals:
            return reply
        receiver = equals[0] if reply.decision.allowed else equals[-1]
        receiver.reply = reply
        return None

    def _wake_oldest(self) -> None:
        """Wakes it only if it waits for that. A needless wake would cut short its pause after a denial."""
        oldest = next(iter(self._in_order()), None)
        if oldest and oldest.reply and oldest.is_waiting:
            oldest.is_waiting = False
            oldest.wake()

    def _resize(self, sender: Asker, decision: Decision) -> None:
        if decision.allowed:
            # The fallback and an older service report no room.
            self._room = decision._room[sender.index] if decision._room else None
            self._room_cost = sender.cost
            growth = 1 / max(self._size, 1) if self._has_overshot else 1
            # Further calls would only wait in the client's call queue, where the newest goes first.
            self._size = min(self._size + growth, MAX_IN_FLIGHT)
        elif denied_index(decision) == sender.index:
            # A denial by another key of a list says nothing about the room at this one.
            self._room = None
            self._size //= 2
            self._has_overshot |= len(self._askers) > 1

    def _in_order(self) -> list[Asker]:
        return sorted(self._askers.values(), key=lambda asker: asker.arrival)


def cost_of(request: Json) -> Cost:
    cost: Cost = request.get("cost", 1)
    return cost


def relative_cost(cost: Cost, measured: Cost) -> float:
    """Returns how many jobs of the cost `measured` a job counts as: 3,000 tokens count as 30 jobs of 100.

    A smaller job counts as a whole one, because another limit may count requests.
    """
    if isinstance(cost, int) and isinstance(measured, int):
        if cost <= measured:
            return 1
        return cost / measured if measured else math.inf

    units = [unit for one in (cost, measured) if isinstance(one, dict) for unit in one]
    return max((relative_cost(amount_in(cost, unit), amount_in(measured, unit)) for unit in units), default=1)


def amount_in(cost: Cost, unit: str) -> int:
    return cost if isinstance(cost, int) else cost.get(unit, 0)
