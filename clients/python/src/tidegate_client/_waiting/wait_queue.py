"""The FIFO queue of the jobs that wait for one key. The lock of WaitQueues guards its list of waiters.

Instants are readings of the monotonic clock, and durations are in seconds. See docs/design/waiting.md for the design.
"""

import itertools
import math
import time
from bisect import bisect_left, insort
from collections.abc import Iterator
from dataclasses import dataclass, replace

from .._requests import cost_of
from .._results import Decision
from .call_timer import CallTimer
from .reply import Pace, Reply
from .send_window import SendWindow
from .waiter import QueueName, Waiter

FORECAST_SECONDS_PER_JOB = 0.0001
"""A forecast visits every job, so a long queue gets a new one less often."""
MIN_RETRY_SECONDS = 0.001


@dataclass
class _Forecast:
    """Predicts the turns of the later jobs from the denial of the first one."""

    first_turn: float
    first_units: float
    pace: Pace
    units_ahead: dict[tuple[QueueName, ...], float]
    """The units of the jobs counted so far, by all their keys. A job with other keys may be held up elsewhere."""

    def turn_of(self, waiter: Waiter, units: float) -> float:
        """Return the earliest start of a job that follows those counted so far."""
        # A job that is cheaper than the first needs that much less to be refilled.
        saving = max(self.first_units - units, 0)
        missing = max(self.units_ahead.get(waiter.queue_names, 0) - saving, 0)
        return self.first_turn + self.pace.seconds * (missing // max(self.pace.units, 1))

    def add(self, waiter: Waiter, units: float) -> None:
        self.units_ahead[waiter.queue_names] = self.units_ahead.get(waiter.queue_names, 0) + units


class WaitQueue:
    """Orders its jobs, and ends those early whose turn would come after their deadline."""

    def __init__(self, name: QueueName, window: SendWindow) -> None:
        self.name = name
        self.window = window
        self.waiters: list[Waiter] = []
        # The reason why the first job waits; None while it calls the service.
        self.denial: Decision | None = None

        # The forecast follows from the denial, and is valid only with it.
        self._forecast: _Forecast | None = None
        self._next_forecast_at = 0.0

        self._timer = CallTimer()

    @property
    def waits_for_refill(self) -> bool:
        """Whether only time can end the wait, and no settlement."""
        return self.denial is not None and not self.denial.only_held

    def add(self, waiter: Waiter) -> None:
        """Insert a job by its arrival."""
        insort(self.waiters, waiter)
        if self.waiters[-1] is not waiter:
            return

        denial = self._count_or_deny(waiter)
        if denial is None:
            return
        # A reset, a refund or a raised limit may have come since the forecast. If there is time, get a new one.
        if self._next_forecast_at <= time.monotonic() < waiter.deadline - self._timer.last_round_trip:
            self.waiters[0].wake()
        else:
            waiter.end_with(denial)

    def remove(self, waiter: Waiter) -> None:
        """Remove a job, and wake the next one if this job was holding it up."""
        del self.waiters[bisect_left(self.waiters, waiter)]
        if waiter.final_denial is None:
            self._forecast = None  # it has counted the units of this job

        follower = self.next_to_send()
        if follower and waiter < follower:
            follower.wake()

    def record_denial(self, first: Waiter, reply: Reply) -> None:
        """Hold up the queue with the denial of a job, and end the later jobs that cannot wait."""
        denial = reply.decision
        self.denial = denial
        self._forecast = None
        self._timer.record_denial(reply)

        first_turn = reply.sent_at + (denial.retry_after or 0)
        if denial.only_held or first_turn < self._next_forecast_at:
            return

        units = self._units_of(first)
        self._forecast = _Forecast(first_turn, units, reply.pace, units_ahead={first.queue_names: units})
        self._next_forecast_at = reply.sent_at + FORECAST_SECONDS_PER_JOB * len(self.waiters)
        for waiter in list(self.behind(first)):
            late_denial = self._count_or_deny(waiter)
            if late_denial is not None:
                waiter.end_with(late_denial)

    def clear_denial(self) -> None:
        """Stop holding up the queue, because a job is about to call the service."""
        self.denial = None

    def behind(self, waiter: Waiter) -> Iterator[Waiter]:
        """Iterate over the later jobs."""
        return itertools.islice(self.waiters, bisect_left(self.waiters, waiter) + 1, None)

    def next_to_send(self) -> Waiter | None:
        """Return the first job that has no call in flight."""
        return next((waiter for waiter in self.waiters if not self.window.is_sending(waiter.arrival)), None)

    def time_until_send(self, waiter: Waiter) -> float:
        """Return the time until a job may call beside the earlier ones. It never passes one that has to wait."""
        ahead = self.next_to_send()
        if self.denial is not None or (ahead is not None and ahead < waiter):
            return math.inf
        return self.window.time_until_send(cost_of(waiter.request_in(self)))

    def plan_next_call(self, waiter: Waiter, reply: Reply) -> float:
        """Plan the next call after a job's reply, and return the time until then."""
        return self._timer.plan_next_call(reply, self._units_of(waiter))

    def delay_before_call(self, waiter: Waiter) -> float:
        """Return the time for which a job should hold back its call. Only the first job follows the plan."""
        return self._timer.delay_before_call() if self.waiters[0] is waiter else 0

    def _count_or_deny(self, waiter: Waiter) -> Decision | None:
        """Add a job to the forecast, or return its denial if its turn would come after its deadline."""
        if self.denial is None or self._forecast is None or waiter.final_denial is not None:
            return None

        units = self._units_of(waiter)
        turn = self._forecast.turn_of(waiter, units)
        if turn > waiter.deadline:
            return replace(self.denial, retry_after=max(turn - time.monotonic(), MIN_RETRY_SECONDS))
        self._forecast.add(waiter, units)
        return None

    def _units_of(self, waiter: Waiter) -> int:
        """Return the cost of a job at this key. A cost by unit counts as 1."""
        cost = cost_of(waiter.request_in(self))
        return cost if isinstance(cost, int) else 1
