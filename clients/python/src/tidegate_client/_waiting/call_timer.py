"""Times the next call of a wait queue, so that it reaches the service just when the limit allows it.

Instants are readings of the monotonic clock, and durations are in seconds.
"""

import math
import time

from .reply import Reply

PACE_VALID_SECONDS = 1
DISTANT_ROUND_TRIP_SECONDS = 0.005


class CallTimer:
    """Follows the pace of a limit and the round trip to the service."""

    def __init__(self) -> None:
        self.last_round_trip = math.inf
        self._seconds_per_unit = 0.0
        self._pace_expires_at = 0.0
        self._next_call_at = 0.0

    def record_denial(self, reply: Reply) -> None:
        """Remember the round trip, and the pace of the limit if it returns its units one by one."""
        self.last_round_trip = min(self.last_round_trip, time.monotonic() - reply.sent_at)
        if reply.pace.units == 1:
            self._seconds_per_unit = reply.pace.seconds
            self._pace_expires_at = reply.sent_at + PACE_VALID_SECONDS

    def plan_next_call(self, reply: Reply, units: int) -> float:
        """Plan the call after the reply to a job that costs `units`, and return the time until then."""
        now = time.monotonic()
        if reply.decision.allowed and now < self._pace_expires_at:
            wait = units * self._seconds_per_unit
        else:
            wait = reply.decision.retry_after or 0

        # The wait began a round trip ago. Take the shorter of the last two, in case this call was slow by chance.
        round_trip = now - reply.sent_at
        wait -= min(round_trip, self.last_round_trip)
        self._next_call_at = now + wait
        self.last_round_trip = round_trip
        return wait

    def delay_before_call(self) -> float:
        """Return the time until the planned call, if a call that is sent now would still be in flight then."""
        until_planned = self._next_call_at - time.monotonic()
        is_distant = self.last_round_trip > DISTANT_ROUND_TRIP_SECONDS
        return until_planned if is_distant and until_planned < self.last_round_trip else 0
