"""The FIFO queue of the jobs that wait for one key. The lock of WaitQueues guards its list of waiters.

Instants are readings of the monotonic clock, and durations are in seconds. See docs/design/calls.md for the design.
"""

import itertools
import math
import time
from bisect import bisect_left, insort
from collections.abc import Iterator
from dataclasses import replace

from .._requests import cost_of
from .._results import Decision
from .call_timer import CallTimer
from .forecast import Forecast
from .reply import Reply
from .send_window import SendWindow
from .waiter import QueueName, Waiter

FORECAST_SECONDS_PER_JOB = 0.0001
"""A forecast visits every job, so a long queue gets a new one less often."""
MIN_RETRY_SECONDS = 0.001


class WaitQueue:
    """Orders its jobs. It is in one of two states:

    - Calling: `denial` is None. The first job calls the service, and the window may let the next ones call beside it.
    - Denied: record_denial() has set `denial`, and all jobs wait until resume(). The denial may give a forecast of
      their turns. A job whose turn would come after its deadline then gives up at once.
    """

    def __init__(self, name: QueueName, window: SendWindow) -> None:
        self.name = name
        self.window = window
        self.waiters: list[Waiter] = []
        self.denial: Decision | None = None

        # The forecast is used only while the queue is denied.
        self._forecast: Forecast | None = None
        self._next_forecast_at = 0.0

        self._timer = CallTimer()

    @property
    def waits_for_refill(self) -> bool:
        """Whether only time can end the wait, and no settlement."""
        return self.denial is not None and not self.denial.only_held

    def add(self, waiter: Waiter) -> None:
        """Insert a job by its arrival. The forecast counts jobs in order, so only a job at the end can join it."""
        insort(self.waiters, waiter)
        if self.waiters[-1] is waiter:
            self._apply_forecast(waiter, is_newcomer=True)

    def remove(self, waiter: Waiter) -> None:
        """Remove a job, and wake the next one if this job was holding it up."""
        del self.waiters[bisect_left(self.waiters, waiter)]
        # The forecast has counted the units of this job, unless it was told to give up.
        if waiter.final_denial is None:
            self._forecast = None

        follower = self.next_to_send()
        if follower and waiter < follower:
            follower.wake()

    def record_denial(self, first: Waiter, reply: Reply) -> None:
        """Hold up the queue with the denial of a job, and end the later jobs that cannot wait."""
        denial = reply.decision
        self.denial = denial
        self._forecast = None
        self._timer.record_denial(reply)

        # Held units may return at any moment, so their denial predicts nothing.
        if denial.only_held:
            return
        # If the queue moves on before a new forecast is due, leave that to a later denial.
        first_turn = reply.sent_at + (denial.retry_after or 0)
        if first_turn < self._next_forecast_at:
            return

        units = self._units_of(first)
        self._forecast = Forecast(first_turn, units, reply.pace, units_ahead={first.queue_names: units})
        self._next_forecast_at = reply.sent_at + FORECAST_SECONDS_PER_JOB * len(self.waiters)
        for waiter in list(self.behind(first)):
            self._apply_forecast(waiter, is_newcomer=waiter.is_newer_than(reply))

    def resume(self) -> None:
        """End the denied state, because a job is about to call the service."""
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
        return self.window.time_until_send(cost_of(waiter.request_in(self.name)))

    def plan_next_call(self, waiter: Waiter, reply: Reply) -> float:
        """Plan the next call after a job's reply, and return the time until then."""
        return self._timer.plan_next_call(reply, self._units_of(waiter))

    def delay_before_call(self, waiter: Waiter) -> float:
        """Return the time for which a job should hold back its call. Only the first job follows the plan."""
        return self._timer.delay_before_call() if self.waiters[0] is waiter else 0

    def _apply_forecast(self, waiter: Waiter, *, is_newcomer: bool) -> None:
        """End a job whose turn would come too late, or count it. A newcomer arrived after the denied call was sent."""
        denial = self._predict_denial(waiter)
        if denial is None:
            self._add_to_forecast(waiter)
        elif is_newcomer and self._can_renew_forecast(waiter):
            # A reset, a refund or a raised limit may have come since. The first job's next denial will show that.
            self.waiters[0].wake()
        else:
            waiter.end_with(denial)

    def _predict_denial(self, waiter: Waiter) -> Decision | None:
        """Return the denial of a job if there is a forecast, and its turn would come after its deadline."""
        if self.denial is None or self._forecast is None or waiter.final_denial is not None:
            return None

        turn = self._forecast.turn_of(waiter, self._units_of(waiter))
        if turn > waiter.deadline:
            return replace(self.denial, retry_after=max(turn - time.monotonic(), MIN_RETRY_SECONDS))
        return None

    def _add_to_forecast(self, waiter: Waiter) -> None:
        if self.denial is not None and self._forecast is not None and waiter.final_denial is None:
            self._forecast.add(waiter, self._units_of(waiter))

    def _can_renew_forecast(self, waiter: Waiter) -> bool:
        """Return whether a new forecast is due, and a job can wait for the round trip that brings it."""
        now = time.monotonic()
        return self._next_forecast_at <= now < waiter.deadline - self._timer.last_round_trip

    def _units_of(self, waiter: Waiter) -> int:
        """Return the cost of a job at this key. A cost by unit counts as 1."""
        cost = cost_of(waiter.request_in(self.name))
        return cost if isinstance(cost, int) else 1
