"""Tells an outage of the service from an overload of the client.

The difference matters. In an outage (UnavailableError) a policy may allow every request. If a flood of calls could
cause the same, it would switch its own limit off. So a call that is late because of a burst is denied (OverloadError).

A batch is in a burst if, since it was queued, some call has had to wait for a slot and the endpoint has still answered.
There is a rule for each stage of a batch:

- when it leaves the queue: start_timeout();
- in flight: current_deadline();
- after a timeout: is_still_answering() and may_have_caused_outage().

All instants are readings of the monotonic clock, in seconds.
"""

from dataclasses import dataclass
from time import monotonic
from typing import NamedTuple

from .call_queue import CallQueue
from .endpoint import Endpoint

CONGESTED_WAIT_SHARE = 0.1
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
    """From then on it neither waits in the queue, nor has its deadline moved any further."""


class TimeoutStart(NamedTuple):
    """When the timeout of a batch has begun, and what follows from that."""

    at: float
    is_denied_in_burst: bool
    """Whether the batch is denied without being sent, if it is in a burst."""


class LoadMonitor:
    """Remembers when a call was last answered, last failed, and last had to wait for a slot."""

    def __init__(self) -> None:
        self._answered_at = 0.0
        self._failed_at = 0.0
        self._congested_at = 0.0

    def record_answer(self) -> None:
        """Record that an endpoint has answered."""
        self._answered_at = monotonic()

    def record_failure(self) -> None:
        """Record that a call has failed."""
        self._failed_at = monotonic()

    def record_wait(self, queue: CallQueue, batch: Batch, waited: float) -> None:
        """Record how long a batch has queued."""
        if waited > batch.timeout * CONGESTED_WAIT_SHARE or queue.is_congested():
            self._congested_at = monotonic()

    def is_failing(self) -> bool:
        """Return whether a call has failed since the last answer."""
        return self.has_failed_since(self._answered_at)

    def has_failed_since(self, instant: float) -> bool:
        """Return whether a call has failed after an instant."""
        return self._failed_at > instant

    def is_in_burst(self, endpoint: Endpoint, batch: Batch) -> bool:
        """Return whether a call has waited for a slot, and the endpoint has answered, since the batch was queued."""
        return min(self._congested_at, endpoint.answered_at) > batch.queued_at

    def start_timeout(self, batch: Batch) -> TimeoutStart:
        """Return the start of the timeout for a batch that leaves the queue now."""
        # Normally, the timeout bounds only the silence of the service, and not the wait in the queue.
        silent_since = max(batch.queued_at, self._answered_at)
        if not self.has_failed_since(silent_since):
            return TimeoutStart(monotonic(), is_denied_in_burst=False)

        # A call ahead has failed. The wait then counts, so that the queued calls do not time out one after another.
        # But that must not let the whole queue of a burst fail open, nor a hot key, which may be the cause.
        is_time_up = monotonic() >= silent_since + batch.timeout
        return TimeoutStart(silent_since, is_denied_in_burst=batch.is_hot or is_time_up)

    def current_deadline(self, endpoint: Endpoint, batch: Batch, deadline: float) -> float:
        """Return the deadline of a batch in flight. In a burst, each answer to another call restarts its timeout."""
        if not self.is_in_burst(endpoint, batch):
            return deadline
        last_restart = min(endpoint.answered_at, batch.give_up_at)
        return max(deadline, last_restart + batch.timeout)

    def is_still_answering(self, endpoint: Endpoint, batch: Batch) -> bool:
        """Return whether other calls of a batch's burst have been answered within the last timeout."""
        return self.is_in_burst(endpoint, batch) and monotonic() < endpoint.answered_at + batch.timeout

    def may_have_caused_outage(self, endpoint: Endpoint, batch: Batch) -> bool:
        """Return whether a batch belongs to a flood of one key that began while the endpoint was up."""
        return batch.is_hot and self.is_in_burst(endpoint, batch)
