"""Bounds the calls in flight, so that a burst cannot make the service time out.

All instants are readings of the monotonic clock, in seconds.
"""

import threading
from bisect import insort
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from time import monotonic

from .._errors import OverloadError

MAX_IN_FLIGHT = 64

# Indexes into the list of waiters.
OLDEST = 0
NEWEST = -1


@dataclass(eq=False, slots=True)
class _Waiter:
    slot_count: int
    queued_at: float
    wake: Callable[[], None]
    has_slots: bool = False


class CallQueue:
    """A semaphore with a slot for each call in flight.

    The newest waiter goes first, so that a user's request does not wait for a long queue. While the service is failing,
    the oldest goes first, because its timeout ends first.

    The queue refers to nothing of its owner, because a reference cycle would keep a dropped client's sockets open.
    """

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._free_slots = MAX_IN_FLIGHT
        self._waiting: list[_Waiter] = []

    @contextmanager
    def hold_slots(
        self, count: int, queued_at: float, deadline: float, is_failing: Callable[[], bool]
    ) -> Iterator[None]:
        """Hold `count` slots during the block. Raise OverloadError if they are not free by the deadline.

        `is_failing` is asked at the end of the block, to choose the waiter that goes next.
        """
        if monotonic() >= deadline:
            raise OverloadError

        # A lock that starts out locked is a cheaper signal than an Event.
        signal = threading.Lock()
        signal.acquire()
        waiter = _Waiter(count, queued_at, wake=signal.release)
        try:
            self._enter(waiter)
            if not signal.acquire(timeout=max(deadline - monotonic(), 0)):
                raise OverloadError
            yield
        finally:
            self._leave(waiter, next_index=OLDEST if is_failing() else NEWEST)

    def is_congested(self) -> bool:
        """Return whether a further call would have to wait."""
        return self._free_slots <= 0 or bool(self._waiting)

    def _enter(self, waiter: _Waiter) -> None:
        with self._lock:
            insort(self._waiting, waiter, key=lambda other: other.queued_at)
            # If newcomers took free slots while others wait, single calls could starve a batch that needs many.
            if len(self._waiting) == 1:
                self._grant_slots(OLDEST)

    def _leave(self, waiter: _Waiter, *, next_index: int) -> None:
        with self._lock:
            if waiter.has_slots:
                self._free_slots += waiter.slot_count
            elif waiter in self._waiting:
                self._waiting.remove(waiter)
            self._grant_slots(next_index)

    def _grant_slots(self, index: int) -> None:
        while self._waiting and self._waiting[index].slot_count <= self._free_slots:
            waiter = self._waiting.pop(index)
            self._free_slots -= waiter.slot_count
            waiter.has_slots = True
            waiter.wake()
