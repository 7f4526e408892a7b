"""The counts of the fallback, in bounded memory."""

import math
import time
from dataclasses import dataclass
from typing import Literal

from .._catalog import Limit
from .spans import Spans

MAX_BUCKETS = 262_144
SHARED_SLOTS = 65_536
SWEEP_INTERVAL_SECONDS = 1


@dataclass(kw_only=True, slots=True)
class Count:
    """One limit of a key, as the service has last answered. Times are in seconds of the monotonic clock."""

    name: str
    window_ms: float
    limit: int
    used: int
    answered_at: float
    resets_at: float
    is_behind: bool
    """Whether it may lack units of the backlog. It then must not lower the count of a bucket."""
    is_applied: bool = False

    def belongs_to(self, limit: Limit) -> bool:
        return self.name == limit["name"] and self.window_ms == limit["windowMs"]


@dataclass(slots=True)
class Bucket:
    """The units that a key has used of one limit. Times are in seconds of the monotonic clock."""

    kind: Literal["private", "shared", "unstored"]
    """It belongs to one key, or to several. It is unstored if there was no room for it, and so cannot count."""
    used: float = 0
    held: int = 0
    """The units of open reservations, which may come back."""
    updated_at: float = 0
    """For a fixed window: the start of the current window."""
    units_per_window: float = 1
    window: float = 1
    is_fixed_window: bool = False
    """Whether units return at the end of a window, instead of evenly."""
    period_ends_at: float | None = None
    """The end of the period, if the service has shown it. All units return then, and none before."""
    spans: Spans | None = None
    """Only for a sliding limit. They lack the changes of `used` since the last refill."""

    def continue_from(self, count: Count, used: float, limit: Limit) -> None:
        """Adopt the service's last answer, of which `used` is this process's part. Call refill() first."""
        now = time.monotonic()
        count.is_applied = True
        if self.spans is not None:
            # The answer shows only when the last of its units return.
            answered = Spans.spread(used, count.answered_at, count.resets_at)
            answered.drop_returned(now)
            if not count.is_behind or answered.total > self.used:
                self.spans, self.used = answered, answered.total
            return

        if limit["algorithm"] not in ("fixed-window", "calendar-window"):
            used -= (now - count.answered_at) / self.window * self.units_per_window
        elif now < count.resets_at:
            self.period_ends_at = count.resets_at
        else:
            used = 0

        self.used = max(used, self.used if count.is_behind else 0)

    def refill(self, limit: Limit, units_per_window: float) -> None:
        """Adopt the current settings of the limit, and return the units that have become due."""
        now = time.monotonic()
        # A reservation may never be settled, but its units return all the same.
        self.held = min(self.held, math.ceil(self.used))
        self.units_per_window = units_per_window
        self.window = limit["windowMs"] / 1000
        self.is_fixed_window = limit["algorithm"] == "fixed-window"

        if limit["algorithm"] in ("sliding-window", "sliding-log"):
            self._slide(now)
            return
        self.spans = None

        if self.period_ends_at is not None:
            if now < self.period_ends_at:
                return
            self.used = 0
            self.period_ends_at = None

        elapsed = now - self.updated_at
        windows = elapsed // self.window if self.is_fixed_window else elapsed / self.window
        self.used = max(0, self.used - windows * units_per_window)
        self.updated_at += windows * self.window

        if self.is_fixed_window and self.used == 0:
            is_aligned = limit.get("start") != "first-request"
            self.updated_at = now - time.time() % self.window if is_aligned else now

    def _slide(self, now: float) -> None:
        """Date the units that were taken since the last refill, and drop those that are a window old."""
        self.spans = self.spans or Spans()
        self.spans.set_total(self.used, self.updated_at + self.window, self.window)
        self.spans.drop_returned(now)
        self.used, self.updated_at, self.period_ends_at = self.spans.total, now, None

    def refilled_at(self, units: float) -> float:
        """Return the time by which so many units will have returned."""
        if self.period_ends_at is not None:
            return self.period_ends_at

        if self.spans is not None and units > 0:
            return self.spans.returned_at(units) or self.updated_at + self.window

        windows = units / self.units_per_window
        if self.is_fixed_window:
            windows = math.ceil(windows)
        return self.updated_at + windows * self.window


class Buckets:
    """Gives each key a private bucket for each limit, as long as there is room.

    A bucket in use is never evicted, or a flood of keys could clear a count. Instead, further keys are hashed into
    shared buckets. Two limits never share one, because the faster would refill the slower.
    """

    def __init__(self) -> None:
        self._private: dict[int, Bucket] = {}
        # The number of limits in the catalog bounds this table.
        self._shared: dict[int, Bucket] = {}
        # Requests can bring ever new limits, so their shared buckets need a bound of their own.
        self._shared_ad_hoc: dict[int, Bucket] = {}
        self._next_sweep_at = 0.0

    def get_or_create(self, policy: str, key: str, limit: Limit) -> Bucket:
        """Return the bucket that counts a key under a limit."""
        private_id = _bucket_id(policy, key, limit)
        if private_id in self._private or len(self._private) < MAX_BUCKETS:
            return self._private.setdefault(private_id, Bucket("private"))

        shared_id = _bucket_id(policy, private_id % SHARED_SLOTS, limit)
        if not limit.get("isAdHoc"):
            return self._shared.setdefault(shared_id, Bucket("shared"))
        if shared_id in self._shared_ad_hoc or len(self._shared_ad_hoc) < MAX_BUCKETS:
            return self._shared_ad_hoc.setdefault(shared_id, Bucket("shared"))
        return Bucket("unstored")

    def remove(self, policy: str, key: str, limit: Limit) -> None:
        """Drop the private bucket of a key, if it has one."""
        self._private.pop(_bucket_id(policy, key, limit), None)

    def make_room(self) -> None:
        """If a table is full, drop the buckets whose units have all returned."""
        if len(self._private) < MAX_BUCKETS and len(self._shared_ad_hoc) < MAX_BUCKETS:
            return

        now = time.monotonic()
        if now >= self._next_sweep_at:
            self._private = _still_in_use(self._private, now)
            self._shared_ad_hoc = _still_in_use(self._shared_ad_hoc, now)
            self._next_sweep_at = now + SWEEP_INTERVAL_SECONDS


def _bucket_id(policy: str, key_or_slot: str | int, limit: Limit) -> int:
    """Return a hash, so that a long key takes no more memory than a short one."""
    return hash((policy, key_or_slot, limit.get("id", limit["name"])))


def _still_in_use(table: dict[int, Bucket], now: float) -> dict[int, Bucket]:
    return {bucket_id: bucket for bucket_id, bucket in table.items() if bucket.refilled_at(bucket.used) > now}
