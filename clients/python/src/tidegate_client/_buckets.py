"""The counts of the fallback."""

import math
import time
from dataclasses import dataclass

from ._decision import Json

MAX_OWN_BUCKETS = 262_144
SHARED_SLOTS = 65_536


@dataclass(slots=True)
class Bucket:
    """The count of one limit and key. Times are in seconds."""

    used: float = 0
    at: float = 0
    per_window: float = 1
    window: float = 1
    is_fixed: bool = False
    """Whether units return at the end of a window, instead of evenly."""
    is_shared: bool = False

    def refill(self, limit: Json, per_window: float) -> None:
        now, window = time.monotonic(), limit["windowMs"] / 1000
        self.per_window, self.window, self.is_fixed = per_window, window, limit["algorithm"] == "fixed-window"
        windows = (now - self.at) // window if self.is_fixed else (now - self.at) / window
        self.used, self.at = max(0, self.used - windows * per_window), self.at + windows * window
        if self.is_fixed and not self.used:
            self.at = now if limit.get("start") == "first-request" else now - time.time() % window

    def returned_at(self, units: float) -> float:
        windows = units / self.per_window
        return self.at + self.window * (math.ceil(windows) if self.is_fixed else windows)


class Buckets:
    """Each key has its own. If too many are in use, new keys share some, so that no flood of keys clears a count."""

    def __init__(self) -> None:
        self._own: dict[int, Bucket] = {}
        self._shared: dict[tuple[str, int, int], Bucket] = {}
        self._sweep_at = 0.0

    def find(self, policy: str, key: str, limit: Json, position: int) -> Bucket:
        name = hash((policy, key, limit.get("id", limit["name"])))
        if limit["algorithm"] == "fair-share":
            return self._shared.setdefault((policy, -1, 0), Bucket(is_shared=True))
        if name in self._own or len(self._own) < MAX_OWN_BUCKETS:
            return self._own.setdefault(name, Bucket())
        return self._shared.setdefault((policy, position, name % SHARED_SLOTS), Bucket(is_shared=True))

    def remove(self, policy: str, key: str, limit: Json) -> None:
        self._own.pop(hash((policy, key, limit.get("id", limit["name"]))), None)

    def make_room(self) -> None:
        """Drops the buckets that are full again, once a second at most."""
        if len(self._own) >= MAX_OWN_BUCKETS and (now := time.monotonic()) >= self._sweep_at:
            self._own = {name: bucket for name, bucket in self._own.items() if bucket.returned_at(bucket.used) > now}
            self._sweep_at = now + 1
