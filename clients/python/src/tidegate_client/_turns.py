"""Waits for a turn, as clients/README.md describes it. The callers do the waiting, so it serves threads and tasks."""

import math
import os
import threading
import time
from collections.abc import Callable, Generator
from dataclasses import dataclass, field, replace

from ._decision import Decision, Json, requests_in
from ._fallback import deny

MAX_PAUSE_MS = 1000
POSITION_SECONDS = 2

Steps = Generator[float, None, Decision]
"""Yields the seconds to pause, unless the waiter is woken before. The first step makes no call."""


@dataclass
class WaitQueue:
    wakes: dict[Callable[[], object], None] = field(default_factory=dict)
    denial: Decision | None = None


class WaitQueues:
    """The jobs of a process. Of those with the same keys, only the first calls the service."""

    def __init__(self) -> None:
        self._queues: dict[object, WaitQueue] = {}
        # The garbage collector may end a generator, whose block then settles, while this thread has the lock.
        self._lock = threading.RLock()

    def wake(self) -> None:
        """Call it after a settlement: a job may need its permits."""
        with self._lock:
            queues = [queue for queue in self._queues.values() if not queue.denial or queue.denial.only_held]
            firsts = [next(iter(queue.wakes)) for queue in queues if queue.wakes]
        for wake in firsts:
            wake()

    def wait(self, body: Json, ask: Callable[[Json], Decision], end: float, wake: Callable[[], object]) -> Steps:
        name = tuple((one["policy"], one["key"]) for one in requests_in(body))
        since = time.monotonic()
        with self._lock:
            queue = self._queues.setdefault(name, WaitQueue())
            queue.wakes[wake] = None
        try:
            yield 0
            while True:
                with self._lock:
                    if next(iter(queue.wakes)) is wake:
                        break
                if (left := end - time.monotonic()) <= 0:
                    return queue.denial or ask({})
                yield min(left, 60)
            return (yield from poll(queue, len(name), ask, since, end))
        finally:
            with self._lock:
                del queue.wakes[wake]
                if not (following := next(iter(queue.wakes), None)):
                    del self._queues[name]
            if following:
                following()


def poll(queue: WaitQueue, count: int, ask: Callable[[Json], Decision], since: float, end: float) -> Steps:
    hint: Json = {"id": os.urandom(12).hex()}
    kept_until = [math.inf if count == 1 else 0.0] * count
    denied_at, only_held = None, False
    while True:
        now, queue.denial = time.monotonic(), None
        waited_ms = (now - since) * 1000
        keep_ms = min(10 + (math.sqrt(waited_ms) / 2 if only_held else waited_ms / 4), MAX_PAUSE_MS)
        hint |= {"waitedMs": waited_ms, "keepMs": [keep_ms if now < until else 0 for until in kept_until]}
        decision = ask({"waiter": hint | ({} if denied_at is None else {"deniedMs": (now - denied_at) * 1000})})
        left, only_held = end - time.monotonic(), decision.only_held
        if decision.allowed or decision.retry_after is None or left <= (0 if only_held else decision.retry_after):
            return decision
        queue.denial, denied_at = decision, denied_at or now
        for index, part in enumerate(decision.parts):
            if part is not None and not part.allowed:
                kept_until[index] = max(kept_until[index], now + POSITION_SECONDS)
        yield min(decision.retry_after, keep_ms / 1000, left)


def too_late(decision: Decision) -> Decision:
    """The denial of a job whose slot in a queue is later than it may wait."""
    return deny(replace(decision, delay=0, _held=[]), decision.delay)
