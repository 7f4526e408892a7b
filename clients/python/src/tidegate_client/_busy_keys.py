"""Finds the keys with many open calls. Their further calls wait in a separate queue."""

import threading
from collections.abc import Hashable

from ._decision import Json, requests_in

MAX_QUIET_CALLS = 16


def name_of(body: Json) -> Hashable:
    """A list has one name, so a key that all callers share does not make all of them busy."""
    return tuple([(request["policy"], request["key"]) for request in requests_in(body)])


class BusyKeys:
    def __init__(self) -> None:
        self._open: dict[Hashable, int] = {}
        self._lock = threading.RLock()

    def enter(self, name: Hashable) -> bool:
        """Counts a call until leave(), and returns whether its key is busy."""
        with self._lock:
            self._open[name] = count = self._open.get(name, 0) + 1
        return count > MAX_QUIET_CALLS

    def leave(self, *names: Hashable) -> None:
        with self._lock:
            for name in names:
                if count := self._open.pop(name, 1) - 1:
                    self._open[name] = count
