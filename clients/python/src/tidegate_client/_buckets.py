"""The counts of the fallback."""

import math
import time
from dataclasses import dataclass

from ._decision import Json

MAX_BUCKETS = 262_144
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
    """Each key has its own. If too many are in use, new keys share some, so that no flood of keys clears a count.

    Two limits never share one, because the faster would refill the slower.
    """

    def __init__(self) -> None:
        self._own: dict[int, Bucket] = {}
        self._shared: dict[int, Bucket] = {}
        """For the limits of the catalog, whose number bounds it."""
        self._ad_hoc: dict[int, Bucket] = {}
        """Shared too, for the limits that requests bring."""
        self._sweep_at = 0.0

    def find(self, policy: str, key: str, limit: Json) -> tuple[Bucket, bool]:
        """Returns False, and a bucket that is not kept, if there is no room for a limit of the request."""
        name = name_of(policy, key, limit)
        if name in self._own or len(self._own) < MAX_BUCKETS:
            return self._own.setdefault(name, Bucket()), True
        name, table = name_of(policy, name % SHARED_SLOTS, limit), self._shared
        if limit.get("isAdHoc"):
            table = self._ad_hoc
            if name not in table and len(table) >= MAX_BUCKETS:
                return Bucket(), False
        return table.setdefault(name, Bucket(is_shared=True)), True

    def remove(self, policy: str, key: str, limit: Json) -> None:
        self._own.pop(name_of(policy, key, limit), None)

    def make_room(self) -> None:
        """Drops the buckets that are full again, once a second at most."""
        if max(len(self._own), len(self._ad_hoc)) >= MAX_BUCKETS and (now := time.monotonic()) >= self._sweep_at:
            self._own, self._ad_hoc = in_use(self._own, now), in_use(self._ad_hoc, now)
            self._sweep_at = now + 1


def name_of(policy: str, key_or_slot: str | int, limit: Json) -> int:
    return hash((policy, key_or_slot, limit.get("id", limit["name"])))


def in_use(table: dict[int, Bucket], now: float) -> dict[int, Bucket]:
    return {name: bucket for name, bucket in table.items() if bucket.returned_at(bucket.used) > now}
