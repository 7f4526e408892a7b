"""All calls run on one event loop, in a thread of its own.

So one deadline covers a whole call, any thread or event loop may use a client, and an application that blocks its own
loop does not make the service seem unavailable.
"""

import asyncio
import os
import selectors
import threading
from collections.abc import Coroutine
from concurrent.futures import Future
from time import monotonic
from typing import Any, TypeVar

T = TypeVar("T")

# By process id, because a fork copies no thread.
loops: dict[int, asyncio.AbstractEventLoop] = {}


# Not epoll, whose state a child would share with its parent. Windows has no poll.
class Selector(getattr(selectors, "PollSelector", selectors.SelectSelector)):  # type: ignore[misc]
    idle = 0.0
    """Seconds for which the loop has had nothing to do."""

    def select(self, timeout: float | None = None) -> Any:
        started = monotonic()
        events = super().select(timeout)
        if timeout != 0:
            Selector.idle += monotonic() - started
        return events


def submit(work: Coroutine[Any, Any, T]) -> Future[T]:
    if (pid := os.getpid()) not in loops:
        loop = asyncio.SelectorEventLoop(Selector())
        # A child would report the connections of its parent as unclosed.
        loop.set_exception_handler(lambda own, error: os.getpid() != pid or own.default_exception_handler(error))
        if loops.setdefault(pid, loop) is loop:
            threading.Thread(target=loop.run_forever, name="tidegate", daemon=True).start()
        else:
            loop.close()
    return asyncio.run_coroutine_threadsafe(work, loops[pid])
