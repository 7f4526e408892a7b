"""The threads that make the calls of tasks."""

import math
import threading
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, TypeVar

from ._call_queue import MAX_IN_FLIGHT, MAX_QUEUE_SECONDS
from ._remote import queued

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
        self._waiting: deque[tuple[float, Callable[[], Any], Future[Any]]] = deque()
        self._lock = threading.RLock()

    def enqueue(self, work: Callable[[], T], size: int = 0) -> Future[T]:
        """If the queue has no room for `size` bytes, the work runs at once, and its call ends as overload.

        Work without a size keeps its order, because a settlement may wait for an earlier one.
        """
        if not size:
            return self.submit(run_since, time.monotonic(), work)
        future: Future[T] = Future()
        if self._bytes + size > MAX_QUEUED_BYTES:
            complete(-math.inf, work, future)
            return future
        with self._lock:
            self.submit(self._run_next)
            self._waiting.append((time.monotonic(), work, future))
            self._bytes += size
        future.add_done_callback(lambda _: self._free(size))
        return future

    def _run_next(self) -> None:
        """The newest work goes first, as in CallQueue, unless the oldest has waited too long."""
        with self._lock:
            is_late = time.monotonic() - self._waiting[0][0] >= MAX_QUEUE_SECONDS
            since, work, future = self._waiting.popleft() if is_late else self._waiting.pop()
        complete(since, work, future)

    def _free(self, size: int) -> None:
        with self._lock:
            self._bytes -= size


def complete(since: float, work: Callable[[], T], future: Future[T]) -> None:
    if future.set_running_or_notify_cancel():
        try:
            future.set_result(run_since(since, work))
        except BaseException as error:
            future.set_exception(error)


def run_since(since: float, work: Callable[[], T]) -> T:
    queued.since = since
    try:
        return work()
    finally:
        queued.since = None
