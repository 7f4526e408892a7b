"""Bounds the calls in flight. New calls go before old ones, so that a user's request does not wait for a batch."""

import threading
from bisect import insort
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from time import monotonic

from ._decision import UnavailableError

MAX_IN_FLIGHT = 64
MAX_QUEUE_SECONDS = 5
MAX_MIDDLEWARE_SECONDS = 0.5
OVERLOADED = "the client has more calls than it can make in time"


class OverloadError(UnavailableError):
    """The call has found no turn in time. It is denied, so that no flood switches a limit off."""


@dataclass(eq=False, slots=True)
class QueuedRequest:
    calls: int
    started: float
    wake: Callable[[], None]
    has_turns: bool = False


class CallQueue:
    """Has a turn for each call that may be in flight."""

    def __init__(self) -> None:
        self._free = MAX_IN_FLIGHT
        self._waiting: list[QueuedRequest] = []
        self._lock = threading.RLock()

    @contextmanager
    def take(self, count: int, started: float, end: float, is_failing: Callable[[], bool]) -> Iterator[None]:
        """Takes one for each call. After a failure the oldest calls go first, because their timeout ends first."""
        if monotonic() >= end:
            raise OverloadError(OVERLOADED)
        asleep = threading.Lock()
        asleep.acquire()
        request = QueuedRequest(count, started, asleep.release)
        try:
            with self._lock:
                insort(self._waiting, request, key=lambda other: other.started)
                # Otherwise, single calls could keep a batch from ever finding enough turns.
                if len(self._waiting) == 1:
                    self._pass_turns(0)
            if not asleep.acquire(timeout=max(end - monotonic(), 0)):
                raise OverloadError(OVERLOADED)
            yield
        finally:
            with self._lock:
                if request.has_turns:
                    self._free += count
                elif request in self._waiting:
                    self._waiting.remove(request)
                self._pass_turns(0 if is_failing() else -1)

    def has_free_turn(self) -> bool:
        """A burst shows here first: if its calls in flight hang, no call that waits gets a turn until they time out."""
        return self._free > 0 and not self._waiting

    def _pass_turns(self, index: int) -> None:
        while self._waiting and self._waiting[index].calls <= self._free:
            request = self._waiting.pop(index)
            self._free -= request.calls
            request.has_turns = True
            request.wake()
