"""The jobs of a process that wait. Each is in the FIFO queue of one of its keys: the last that denied it."""

import itertools
import threading
from bisect import bisect_left, insort
from collections.abc import Callable
from dataclasses import dataclass, field

from ._decision import Decision

Name = tuple[str, str]
"""A policy and a key."""


@dataclass
class WaitQueue:
    name: Name
    waiters: list["Waiter"] = field(default_factory=list)
    denial: Decision | None = None
    """The reason why the first job waits; None while it calls the service."""


@dataclass(order=True)
class Waiter:
    names: list[Name] = field(compare=False)
    wake: Callable[[], object] = field(compare=False)
    queue: WaitQueue | None = field(compare=False, default=None)
    arrival: int = field(default_factory=itertools.count().__next__)


class WaitQueues:
    def __init__(self) -> None:
        self.is_closed = False
        self._queues: dict[Name, WaitQueue] = {}
        # The garbage collector may end a generator, whose block then settles, while this thread has the lock.
        self._lock = threading.RLock()

    def line_up(self, waiter: Waiter) -> WaitQueue | None:
        """Returns the queue in which the waiter is behind an earlier job, or None if it may call the service."""
        with self._lock:
            for name in waiter.names:
                if (queue := self._queues.get(name)) and queue.waiters[0] < waiter:
                    return self.join(waiter, name)
            (waiter.queue or self.join(waiter, waiter.names[0])).denial = None
            return None

    def join(self, waiter: Waiter, name: Name) -> WaitQueue:
        with self._lock:
            if not waiter.queue or waiter.queue.name != name:
                self.leave(waiter)
                waiter.queue = self._queues.setdefault(name, WaitQueue(name))
                insort(waiter.queue.waiters, waiter)
            return waiter.queue

    def leave(self, waiter: Waiter) -> None:
        with self._lock:
            if not (queue := waiter.queue):
                return
            position, waiter.queue = bisect_left(queue.waiters, waiter), None
            del queue.waiters[position]
            if not queue.waiters:
                del self._queues[queue.name]
            elif position == 0:
                queue.waiters[0].wake()

    def wake(self) -> None:
        """Call it after a settlement: a job may need its permits."""
        with self._lock:
            for queue in list(self._queues.values()):
                if queue.waiters and (self.is_closed or queue.denial is None or queue.denial.only_held):
                    queue.waiters[0].wake()

    def close(self) -> None:
        """Each job that ends wakes the next."""
        self.is_closed = True
        self.wake()
