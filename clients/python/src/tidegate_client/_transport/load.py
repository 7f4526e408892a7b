"""Tells an outage of the service from an overload of the client.

The difference matters. In an outage (UnavailableError) a policy may allow every request. If a flood of calls could
cause the same, it would switch its own limit off. So a call that is late because of a burst is denied (OverloadError).

All instants are readings of the monotonic clock, in seconds.
"""

from dataclasses import dataclass
from time import monotonic
from typing import NamedTuple

from .call_queue import CallQueue
from .endpoint import Endpoint

CROWDED_WAIT_SHARE = 0.1
"""A call that has queued for this share of the timeout shows that there is a burst."""


@dataclass(slots=True, kw_only=True)
class Batch:
    """The calls of one HTTP request."""

    data: str
    call_count: int
    timeout: float
    is_hot: bool
    """Whether its keys have many open calls, and so may be the cause of a flood."""
    queued_at: float
    give_up_at: float


class Departure(NamedTuple):
    """The terms on which a batch leaves the queue."""

    timeout_start: float
    is_shed_in_burst: bool
    """Whether it is denied unsent if it turns out to be part of a burst."""


class LoadMonitor:
    """Remembers when a call was last answered, last failed, and last found its queue crowded."""

    def __init__(self) -> None:
        self._answered_at = 0.0
        self._failed_at = 0.0
        self._crowded_at = 0.0

    def record_answer(self) -> None:
        """Record that an endpoint has answered."""
        self._answered_at = monotonic()

    def record_failure(self) -> None:
        """Record that a call has failed."""
        self._failed_at = monotonic()

    def record_wait(self, queue: CallQueue, batch: Batch, waited: float) -> None:
        """Record how long a batch has queued."""
        if waited > batch.timeout * CROWDED_WAIT_SHARE or queue.is_crowded():
            self._crowded_at = monotonic()

    def is_failing(self) -> bool:
        """Return whether a call has failed since the last answer."""
        return self.has_failed_since(self._answered_at)

    def has_failed_since(self, instant: float) -> bool:
        """Return whether a call has failed after an instant."""
        return self._failed_at > instant

    def is_in_burst(self, endpoint: Endpoint, batch: Batch) -> bool:
        """Return whether a queue was crowded, and the endpoint has answered, since the batch was queued."""
        return min(self._crowded_at, endpoint.answered_at) > batch.queued_at

    def departure_of(self, batch: Batch) -> Departure:
        """Return the terms for a batch that leaves the queue now."""
        # The wait in the queue counts towards the timeout only if a call ahead has failed since the last answer.
        silent_since = max(batch.queued_at, self._answered_at)
        if not self.has_failed_since(silent_since):
            return Departure(timeout_start=monotonic(), is_shed_in_burst=False)

        # Neither a flood that has made the service fail, nor the rest of a burst during a stall, may fail open.
        is_stalled = monotonic() >= silent_since + batch.timeout
        return Departure(timeout_start=silent_since, is_shed_in_burst=batch.is_hot or is_stalled)

    def current_deadline(self, endpoint: Endpoint, batch: Batch, deadline: float) -> float:
        """Return the deadline of a batch in flight. It moves on while other calls of its burst are answered."""
        if not self.is_in_burst(endpoint, batch):
            return deadline
        return max(deadline, min(endpoint.answered_at, batch.give_up_at) + batch.timeout)
