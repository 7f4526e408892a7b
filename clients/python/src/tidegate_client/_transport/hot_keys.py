"""Finds the keys with many open calls. Their further calls wait in a separate queue."""

import threading
from collections.abc import Hashable

from .._requests import Json

MAX_NORMAL_CALLS = 16


def keys_of(requests: list[Json]) -> Hashable:
    """Identify the keys of a call. A list counts as one, so a key that all callers share does not make all hot."""
    return tuple([(request["policy"], request["key"]) for request in requests])


class HotKeys:
    """Counts the open calls of each key."""

    def __init__(self) -> None:
        self._open_calls: dict[Hashable, int] = {}
        self._lock = threading.RLock()

    def enter(self, keys: Hashable) -> bool:
        """Count a call until leave(), and return whether its keys are hot."""
        with self._lock:
            count = self._open_calls.get(keys, 0) + 1
            self._open_calls[keys] = count
        return count > MAX_NORMAL_CALLS

    def leave(self, *keys_of_calls: Hashable) -> None:
        """Stop counting some calls."""
        with self._lock:
            for keys in keys_of_calls:
                remaining = self._open_calls.pop(keys, 1) - 1
                if remaining > 0:
                    self._open_calls[keys] = remaining
