"""The threads that make the calls of tasks."""

import math
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import TypeVar

from ._remote import MAX_IN_FLIGHT, queued

T = TypeVar("T")

MAX_QUEUED_BYTES = 128 * 2**20
CALL_BYTES = 768


def bytes_of(encoded: str) -> int:
    """Returns the memory of a call that waits: its objects, its key and its JSON."""
    return CALL_BYTES + 2 * len(encoded)


class Callers(ThreadPoolExecutor):
    def __init__(self) -> None:
        super().__init__(MAX_IN_FLIGHT, "tidegate")
        self._bytes = 0
        self._counting = threading.RLock()

    def enqueue(self, work: Callable[[], T], size: int = 0) -> Future[T]:
        """If the queue has no room for `size` bytes, the work runs at once, and its call ends as overload."""
        if size and self._bytes + size > MAX_QUEUED_BYTES:
            future: Future[T] = Future()
            try:
                future.set_result(run_since(-math.inf, work))
            except Exception as error:
                future.set_exception(error)
            return future
        future = self.submit(run_since, time.monotonic(), work)
        self._count(size)
        future.add_done_callback(lambda _: self._count(-size))
        return future

    def _count(self, size: int) -> None:
        with self._counting:
            self._bytes += size


def run_since(since: float, work: Callable[[], T]) -> T:
    queued.since = since
    try:
        return work()
    finally:
        queued.since = None
