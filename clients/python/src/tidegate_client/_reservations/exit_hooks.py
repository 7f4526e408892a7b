"""Closes objects when the process that has created them exits."""

import atexit
import os
import sys
from functools import cache
from typing import Protocol
from weakref import WeakKeyDictionary


class Closeable(Protocol):
    def close(self) -> None: ...


_creator_pids: WeakKeyDictionary[Closeable, int] = WeakKeyDictionary()
"""Weak, so that a client that nobody uses any more is collected, and closes its connections."""


def close_at_exit(closeable: Closeable) -> None:
    """Close an object at the exit of this process, but not at the exit of a forked child."""
    _creator_pids[closeable] = os.getpid()


def hook_into_multiprocessing() -> None:
    """Make close_at_exit() work in a forked child of multiprocessing, which skips atexit."""
    _register_finalizer(os.getpid())


@cache  # once for each process, because a child runs only the finalizers that it has registered itself
def _register_finalizer(_pid: int) -> None:
    if util := sys.modules.get("multiprocessing.util"):
        util.Finalize(None, _close_all, exitpriority=0)


@atexit.register
def _close_all() -> None:
    for closeable, pid in list(_creator_pids.items()):
        if pid == os.getpid():
            closeable.close()
