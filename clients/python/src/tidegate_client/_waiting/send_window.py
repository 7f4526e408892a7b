"""Lets the first jobs of a wait queue call the service at once, so that they do not wait for each other's answers."""

import math
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass

from .._requests import Cost, Json, cost_of, requests_in
from .._results import Decision, Room, denied_index
from .._transport.call_queue import MAX_IN_FLIGHT

CATCH_UP_SECONDS = 0.002
"""A late timer must not lower the pace, so later calls make up for this much."""


@dataclass(frozen=True)
class Reply:
    """A decision, with the monotonic time at which its call was sent."""

    decision: Decision
    sent_at: float


@dataclass(kw_only=True)
class Sender:
    """A job, from the start of its call until it takes a reply."""

    arrival: int
    body: Json
    request_index: int
    """Which request of the body belongs to the job's queue."""
    wake: Callable[[], object]
    is_waiting: bool = False
    """Whether its own call has ended, and it sleeps until it can take a reply."""
    reply: Reply | None = None

    @property
    def cost(self) -> Cost:
        return cost_of(requests_in(self.body)[self.request_index])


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
        self._senders: dict[int, Sender] = {}
        # How many jobs may have a call in flight.
        self._size = 0.0
        # Whether jobs that called together were denied, as happens if other processes take the same room.
        self._has_overshot = False
        # The capacity that the last allowed answer has reported. A denial ends it.
        self._room: Room | None = None
        # The room counts jobs of this cost.
        self._room_cost: Cost = 1
        # Under a leaky bucket, the earliest time of the next call.
        self._next_slot = 0.0

    def is_sending(self, arrival: int) -> bool:
        """Return whether the job with this arrival number is in the window."""
        return arrival in self._senders

    def time_until_send(self, cost: Cost) -> float:
        """Return the seconds until a job may call beside the others; infinity if that depends on a further answer."""
        with self._lock:
            if self._room is None or len(self._senders) + 1 > self._size:
                return math.inf

            costs = [cost, *(sender.cost for sender in self._in_order())]
            if sum(_relative_cost(each, self._room_cost) for each in costs) > self._room.jobs:
                return math.inf
            return max(self._next_slot - time.monotonic(), 0)

    def enter(self, sender: Sender) -> None:
        """Count the call that a job is about to make. The job must end with take() or withdraw()."""
        with self._lock:
            now = time.monotonic()
            self._next_slot = max(self._next_slot, now - CATCH_UP_SECONDS) if self._senders else now
            if self._room and self._room.gap:
                self._next_slot += self._room.gap * _relative_cost(sender.cost, self._room_cost)
            self._senders[sender.arrival] = sender

    def deliver(self, sender: Sender, reply: Reply) -> Reply | None:
        """Pass a reply on to the equal job that is due. Return it if all of them have one already."""
        with self._lock:
            self._resize(sender, reply.decision)
            spare = self._hand_over(reply, sender.body)
            self._wake_oldest()
            return spare

    def take(self, sender: Sender) -> Reply | None:
        """Return the reply for a job, or None while it must wait for the call of another."""
        with self._lock:
            if sender.reply is None or sender.arrival != min(self._senders):
                sender.is_waiting = True
                return None
            del self._senders[sender.arrival]
            self._wake_oldest()
            return sender.reply

    def withdraw(self, sender: Sender) -> Reply | None:
        """Remove a job that has not taken its reply. Return that reply if no equal job needs it."""
        with self._lock:
            if self._senders.pop(sender.arrival, None) is None:
                return None
            # If this job's own call was interrupted, an equal job would otherwise wait for it for ever.
            spare = self._hand_over(sender.reply, sender.body) if sender.reply else None
            self._wake_oldest()
            return spare

    def _hand_over(self, reply: Reply, body: Json) -> Reply | None:
        equals = [sender for sender in self._in_order() if sender.reply is None and sender.body == body]
        if not equals:
            return reply
        receiver = equals[0] if reply.decision.allowed else equals[-1]
        receiver.reply = reply
        return None

    def _wake_oldest(self) -> None:
        """Wake it only if it waits for its reply. A needless wake would cut short its pause after a denial."""
        oldest = next(iter(self._in_order()), None)
        if oldest and oldest.reply and oldest.is_waiting:
            oldest.is_waiting = False
            oldest.wake()

    def _resize(self, sender: Sender, decision: Decision) -> None:
        if decision.allowed:
            # The fallback reports no room.
            self._room = decision._room[sender.request_index] if decision._room else None
            self._room_cost = sender.cost
            growth = 1 / max(self._size, 1) if self._has_overshot else 1
            # Further calls would only wait in the client's call queue, where the newest goes first.
            self._size = min(self._size + growth, MAX_IN_FLIGHT)
        elif denied_index(decision) == sender.request_index:
            # A denial by another key of a list says nothing about the room at this one.
            self._room = None
            self._size //= 2
            if len(self._senders) > 1:
                self._has_overshot = True

    def _in_order(self) -> list[Sender]:
        return sorted(self._senders.values(), key=lambda sender: sender.arrival)


def _relative_cost(cost: Cost, measured: Cost) -> float:
    """Return how many jobs of the cost `measured` a job counts as: 3,000 tokens count as 30 jobs of 100.

    A smaller job counts as a whole one, because another limit may count requests.
    """
    if isinstance(cost, int) and isinstance(measured, int):
        if cost <= measured:
            return 1
        return cost / measured if measured else math.inf

    units = [*_units_in(cost), *_units_in(measured)]
    return max((_relative_cost(_amount_in(cost, unit), _amount_in(measured, unit)) for unit in units), default=1)


def _units_in(cost: Cost) -> list[str]:
    return list(cost) if isinstance(cost, dict) else []


def _amount_in(cost: Cost, unit: str) -> int:
    return cost if isinstance(cost, int) else cost.get(unit, 0)
