"""The thread pools that make the blocking calls of asyncio tasks.

The transport denies a call as overload once it has queued for too long. The wait for a thread counts towards that time.
"""

import math
import threading
import time
from collections import deque
from collections.abc import Callable, Hashable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from .._transport.call_queue import MAX_IN_FLIGHT
from .._transport.hot_keys import HotKeys
from .._transport.queue_time import MAX_QUEUE_SECONDS, queued

MAX_QUEUED_BYTES = 128 * 2**20
CALL_OVERHEAD_BYTES = 768
UNBATCHED_CALL_BYTES = 4_500
"""The additional memory of a call that is not part of a batch, mostly for its futures."""

LONG_AGO = -math.inf
"""As the time at which a call was queued, this makes the transport deny it at once, without sending it."""


def estimate_bytes(encoded_call: str) -> int:
    """Estimate the memory of a queued call: its objects, its key and its JSON."""
    return CALL_OVERHEAD_BYTES + 2 * len(encoded_call)


def estimate_unbatched_bytes(arguments: object) -> int:
    """Estimate the memory of a queued call that is sent alone."""
    return UNBATCHED_CALL_BYTES + estimate_bytes(repr(arguments))


class CallPools:
    """Gives hot keys, which have many open calls, a separate pool. So a flood of one key delays no other key.

    Submitting takes two steps, because the caller forms its batches in between: enter() for each call, and then
    submit() for the calls that have turned out hot, or normal.
    """

    def __init__(self) -> None:
        self.normal = CallPool()
        # For settlements and extensions, so that a flood of other calls cannot keep permits from returning.
        self.for_holds = CallPool()
        self._hot = CallPool()
        self._hot_keys = HotKeys()

    def enter(self, keys: Hashable) -> bool:
        """Count a call as open, and return whether its keys are hot."""
        return self._hot_keys.enter(keys)

    def submit[T](
        self, work: Callable[[], T], size: int, keys_of_calls: Sequence[Hashable], *, is_hot: bool
    ) -> Future[T]:
        """Queue the work that sends some open calls, and stop counting them when it ends."""
        pool = self._hot if is_hot else self.normal
        future = pool.submit_or_shed(work, size)
        future.add_done_callback(lambda _: self._hot_keys.leave(*keys_of_calls))
        return future


@dataclass(slots=True)
class _WorkItem[T]:
    work: Callable[[], T]
    future: Future[T]
    queued_at: float

    def run(self) -> None:
        if not self.future.set_running_or_notify_cancel():
            return
        try:
            self.future.set_result(_run_queued(self.work, self.queued_at))
        except BaseException as error:
            self.future.set_exception(error)


class CallPool:
    """Runs functions that call the service."""

    def __init__(self) -> None:
        self._executor = ThreadPoolExecutor(max_workers=MAX_IN_FLIGHT, thread_name_prefix="tidegate")
        self._lock = threading.RLock()
        self._waiting: deque[_WorkItem[Any]] = deque()
        self._bytes = 0

    def submit_in_order[T](self, work: Callable[[], T]) -> Future[T]:
        """Queue work that is never shed. It starts in FIFO order."""
        return self._executor.submit(_run_queued, work, time.monotonic())

    def submit_or_shed[T](self, work: Callable[[], T], size: int) -> Future[T]:
        """Queue work that takes `size` bytes of memory. If there is no room, its call ends at once as overload."""
        future: Future[T] = Future()
        if self._bytes + size > MAX_QUEUED_BYTES:
            # Only the work itself knows how to turn overload into a denial. So run it, which will not block.
            _WorkItem(work, future, queued_at=LONG_AGO).run()
            return future

        with self._lock:
            # The executor only supplies a thread for each item. That thread chooses its item when it starts.
            self._executor.submit(self._run_next)
            self._waiting.append(_WorkItem(work, future, queued_at=time.monotonic()))
            self._bytes += size
        future.add_done_callback(lambda _: self._release_bytes(size))
        return future

    def _run_next(self) -> None:
        # The newest work goes first, so that a user's request does not wait for a long queue. Work that has waited too
        # long is the exception: it only needs to be denied.
        with self._lock:
            is_oldest_late = time.monotonic() - self._waiting[0].queued_at >= MAX_QUEUE_SECONDS
            item = self._waiting.popleft() if is_oldest_late else self._waiting.pop()
        item.run()

    def _release_bytes(self, size: int) -> None:
        with self._lock:
            self._bytes -= size


def _run_queued[T](work: Callable[[], T], queued_at: float) -> T:
    """Run `work`, and tell the transport since when its call has been waiting."""
    queued.since = queued_at
    try:
        return work()
    finally:
        queued.since = None
