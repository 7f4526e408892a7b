"""Remembers which forwarding headers a proxy does not write, for each first segment of a path."""

import math
import threading
import time

TTL_SECONDS = 3_600
MAX_OMISSIONS = 3_000
"""Callers choose the segments. So at this size a new omission is dropped, because nobody may evict a known one."""
SWEEP_INTERVAL_SECONDS = 60


class Omissions:
    """A bounded set of omissions that expire. It is false if it is empty."""

    def __init__(self) -> None:
        self._expires_at: dict[tuple[str, str, str], float] = {}
        self._next_sweep = -math.inf
        self._lock = threading.Lock()

    def __len__(self) -> int:
        return len(self._expires_at)

    def has(self, peer: str, header: str, segment: str) -> bool:
        """Return whether the peer omits the header.

        An omission at "/login" also holds for "/LOGIN", which a router may take for the same route. The reverse is not
        true, because nginx may send "/LOGIN" to another location.
        """
        now = time.monotonic()
        self._sweep(now)
        return any(self._expires_at.get((peer, header, spelling), now) > now for spelling in (segment, segment.lower()))

    def record(self, peer: str, header: str, segment: str) -> None:
        """Add or renew an omission."""
        now = time.monotonic()
        self._sweep(now)
        omission = peer, header, segment
        with self._lock:
            if len(self._expires_at) < MAX_OMISSIONS or omission in self._expires_at:
                self._expires_at[omission] = now + TTL_SECONDS

    def _sweep(self, now: float) -> None:
        if now < self._next_sweep:
            return
        with self._lock:
            self._next_sweep = now + SWEEP_INTERVAL_SECONDS
            self._expires_at = {omission: end for omission, end in self._expires_at.items() if end > now}
