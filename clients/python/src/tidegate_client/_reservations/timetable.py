"""The times at which a background thread must extend or settle the reservations of the service.

All instants are readings of the monotonic clock, in seconds.
"""

import queue
import threading
import time
from collections.abc import Iterator
from contextlib import suppress

from .._requests import Json
from .service_hold import ServiceHold

MIN_SLEEP_SECONDS = 0.05


class Timetable:
    """A set of holds. Any thread may change it, and one background thread sleeps until the next hold is due."""

    def __init__(self) -> None:
        self._wakeups: queue.SimpleQueue[None] = queue.SimpleQueue()

        # Guards the steps that touch several of the fields below. A single operation on the set is atomic without it.
        self._lock = threading.RLock()
        self._holds: set[ServiceHold] = set()
        self._has_thread = False
        self._wake_at = 0.0

    def __contains__(self, hold: ServiceHold) -> bool:
        return hold in self._holds

    def __iter__(self) -> Iterator[ServiceHold]:
        return iter(self._holds.copy())

    def add(self, hold: ServiceHold, delay: float) -> bool:
        """Make a hold due after `delay`. Return True if the caller must start the background thread."""
        hold.due_at = time.monotonic() + delay
        with self._lock:
            self._holds.add(hold)
            had_thread = self._has_thread
            self._has_thread = True
            would_oversleep = hold.due_at < self._wake_at

        if had_thread and would_oversleep:
            self._wakeups.put(None)
        return not had_thread

    def make_due(self, hold: ServiceHold) -> None:
        """Make a hold of this set due at once. This takes no lock, so the garbage collector may call it."""
        hold.due_at = 0
        self._wakeups.put(None)

    def discard(self, hold: ServiceHold) -> None:
        """Remove a hold, if it is there."""
        self._holds.discard(hold)

    def discard_if_unchanged(self, hold: ServiceHold, settlement: Json | None) -> int | None:
        """Remove a hold, and return the `pending_bytes` that it had then.

        Return None if another thread has already removed it, or has replaced its settlement.
        """
        with self._lock:
            # A failed attempt writes the settlement and then its size, so they are read in the opposite order.
            pending_bytes = hold.pending_bytes
            if hold not in self._holds or hold.settlement is not settlement:
                return None
            self._holds.discard(hold)
            return pending_bytes

    def wait_for_due_holds(self) -> Iterator[ServiceHold]:
        """Yield each hold whenever it is due, until none is left. This is the loop of the background thread."""
        while True:
            with self._lock:
                if not self._holds:
                    self._has_thread = False
                    return
                self._wake_at = min((hold.due_at for hold in self), default=0)

            with suppress(queue.Empty):
                self._wakeups.get(timeout=max(self._wake_at - time.monotonic(), MIN_SLEEP_SECONDS))

            for hold in self:
                if hold.due_at <= time.monotonic():
                    yield hold
