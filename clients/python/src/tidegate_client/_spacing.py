"""Keeps the jobs of a leaky bucket apart after a busy moment: a job that starts late holds back the next of its key."""

import threading
import time

from ._wait_queues import Name

TOLERANCE = 0.1
"""The share by which a gap may shrink. Without it, each late timer would lower the rate for good."""


class Spacing:
    def __init__(self) -> None:
        self._not_before: dict[Name, float] = {}
        self._sweep_size = 0
        self._lock = threading.Lock()

    def start(self, gaps: list[tuple[Name, float]], due: float) -> tuple[int, float] | None:
        """Records the start of a job. If it must still wait, returns the index of that request and the seconds."""
        with self._lock:
            now = time.monotonic()
            for index, (name, gap) in enumerate(gaps):
                if gap and (left := self._not_before.get(name, now) - now) > 0:
                    return index, left
            for name, gap in gaps:
                if gap and now - due > TOLERANCE * gap:
                    self._not_before[name] = now + (1 - TOLERANCE) * gap
            if len(self._not_before) > self._sweep_size:
                self._not_before = {name: end for name, end in self._not_before.items() if end > now}
                self._sweep_size = 2 * len(self._not_before)
            return None
