"""The `waiter` field of a job's calls. With it, the service lets the jobs of all processes take turns by age.

"Waiting for a turn" in clients/README.md specifies the fields and the formulas.
"""

import math
import time

from .._requests import Json
from .._results import Decision

BASE_PAUSE_MS = 10
MAX_PAUSE_MS = 1000
KEEP_POSITION_SECONDS = 2


class WaiterHints:
    """Remembers the denials of one job. Instants are readings of the monotonic clock."""

    def __init__(self, client_id: str, arrived_at: float, request_count: int) -> None:
        """`client_id` is the same for all jobs of a client, so that none of them yields to a cancelled one."""
        self._client_id = client_id
        self._arrived_at = arrived_at
        self._first_denied_at: float | None = None
        self._last_denial: Decision | None = None
        # By request: until when the service should keep the job's position at that key. A list keeps it only at keys
        # that have denied it recently. Otherwise, one exhausted user would stop everybody at a common key.
        self._keep_until = [math.inf] if request_count == 1 else [0.0] * request_count

    def for_next_call(self, time_left: float) -> tuple[Json, float]:
        """Return the field, and the longest pause in seconds after which the job promises to call again."""
        now = time.monotonic()
        waited_ms = (now - self._arrived_at) * 1000
        pause_ms = min(self._backoff_ms(waited_ms), time_left * 1000)

        hint: Json = {
            "id": self._client_id,
            "waitedMs": waited_ms,
            "keepMs": [pause_ms if now < until else 0 for until in self._keep_until],
        }
        if time_left < math.inf:
            hint["leftMs"] = time_left * 1000
        if self._last_denial is not None:
            hint["waitsFor"] = self._last_denial.limit_name
        if self._first_denied_at is not None:
            hint["deniedMs"] = (now - self._first_denied_at) * 1000
        return hint, pause_ms / 1000

    def for_report(self, denial: Decision) -> Json:
        """Return the field for a job that gives up with a denial that the service has not seen."""
        return {
            "id": self._client_id,
            "waitedMs": 0,
            "keepMs": [],
            "deniedBy": denial.limit_name,
            "turnMs": (denial.retry_after or 0) * 1000,
        }

    def record_denial(self, denial: Decision) -> None:
        """Record a denial after which the job goes on waiting."""
        self._last_denial = denial
        if self._first_denied_at is None:
            self._first_denied_at = time.monotonic()

        for index, part in enumerate(denial.parts):
            if part is not None and not part.allowed:
                self._keep_until[index] = max(self._keep_until[index], time.monotonic() + KEEP_POSITION_SECONDS)

    def _backoff_ms(self, waited_ms: float) -> float:
        # A permit may be released at any moment, so a job that waits for one backs off more slowly.
        awaits_permit = self._last_denial is not None and self._last_denial.only_held
        growth_ms = math.sqrt(waited_ms) / 2 if awaits_permit else waited_ms / 4
        return min(BASE_PAUSE_MS + growth_ms, MAX_PAUSE_MS)
