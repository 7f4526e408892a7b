"""One call of schedule(): a job repeats `reserve` until it is allowed, or until no wait within `max_wait` helps.

A job never sleeps itself. It is a generator that yields its pauses, so the same code serves threads and asyncio tasks.
Each round of its loop has these steps:

1. Wait in a queue while older jobs hold it up. If its time runs out there, it ends with the denial of the queue.
2. Call the service, perhaps beside other jobs of its queue.
3. End if it is allowed, or if it cannot wait out the denial. Otherwise record the denial, and pause.

Each call has a hint, the `waiter` field. It tells the service how long the job has waited, and promises the longest
pause before its next call. The service keeps the job's position among those of all processes for that long.

"Waiting for a turn" in clients/README.md specifies the protocol.
"""

import time
from collections.abc import Callable, Generator

from .._errors import TidegateError
from .._requests import Json, requests_in
from .._results import Decision
from .queues import WaitQueues
from .reply import Reply
from .send_window import Sender
from .wait_queue import WaitQueue
from .waiter import Waiter
from .waiter_hints import WaiterHints

MIN_PAUSE_SECONDS = 0.001
UNTIL_WOKEN_SECONDS = 60
"""The pause of a job that only waits to be woken."""

Steps = Generator[float, None, Decision]
"""Yields the seconds to pause, unless the job is woken before. The first step joins a queue, and makes no call."""


def advance(steps: Steps) -> float | Decision:
    """Run the next step. Return the pause after it, or the final decision."""
    try:
        return next(steps)
    except StopIteration as end:
        decision: Decision = end.value
        return decision


class Job:
    """Finds the turn of one request or list."""

    def __init__(
        self,
        body: Json,
        max_wait: float,
        *,
        client_id: str,
        queues: WaitQueues,
        reserve: Callable[[Json], Reply],
        wake: Callable[[], object],
        abandon: Callable[[Decision], object],
    ) -> None:
        """Create a job that arrives now.

        `reserve` calls the service, `wake` ends the job's current pause, and `abandon` returns the cost and the permits
        of a reservation that is not used.
        """
        self._body = body
        self._queues = queues
        self._reserve = reserve
        self._abandon = abandon
        self._waiter = Waiter(requests_in(body), max_wait, wake)
        self._hints = WaiterHints(client_id, self._waiter.arrived_at, request_count=len(self._waiter.requests))

    def find_turn(self) -> Steps:
        """Return a reservation, or a denial."""
        try:
            wait = self._queues.line_up(self._waiter)
            # The step ends here even if the job need not wait, so that the caller can move the rest to other threads.
            yield 0 if self._queues.is_closed else self._pause_in_queue(wait)
            return (yield from self._call_until_decided())
        finally:
            self._queues.leave(self._waiter)

    def _call_until_decided(self) -> Steps:
        while True:
            expired_in = yield from self._wait_in_queue()
            if expired_in is not None:
                denial = self._give_up(expired_in)
                if denial is not None:
                    return denial
                # The first job of the queue still awaits its answer, so the limits may have room for this job too.
                # It makes one last call, from outside the queue.
            yield from self._wait_for_planned_call()

            time_left = self._time_left()
            hint, promised_pause = self._hints.for_next_call(time_left)
            reply = yield from self._call_service(hint)

            if reply.decision.allowed:
                self._queues.plan_next_call(self._waiter, reply)
                return reply.decision
            if not _can_outwait(reply.decision, time_left):
                if self._waiter.is_newer_than(reply):  # the pool has given it the reply to an equal job's call
                    continue
                self._queues.share_denial(self._waiter, reply)
                return reply.decision
            yield self._back_off(reply, promised_pause)

    def _wait_in_queue(self) -> Generator[float, None, WaitQueue | None]:
        """Wait while older jobs hold this one up. Return None at its turn, or the queue in which it has expired."""
        waiter = self._waiter
        while True:
            wait = self._queues.line_up(waiter)
            queue = self._queues.queue_of(waiter)  # line_up() may have moved the job
            if wait == 0 or queue is None:
                return None

            self._raise_if_closed()
            # A job ahead sets `final_denial` if its own denial shows that this job's turn would come too late.
            is_too_late = waiter.final_denial is not None or self._time_left() == 0
            if is_too_late:
                return queue
            yield self._pause_in_queue(wait)

    def _pause_in_queue(self, wait: float) -> float:
        return min(wait, self._time_left(), UNTIL_WOKEN_SECONDS)

    def _give_up(self, queue: WaitQueue) -> Decision | None:
        """Leave the queue. Report and return the denial that ends the job, or return None if there is none yet."""
        waiter = self._waiter
        denial = queue.denial if waiter.final_denial is None else waiter.final_denial
        self._queues.leave(waiter)
        if denial is not None:
            self._report_denial(waiter.request_in(queue.name), denial)
        return denial

    def _report_denial(self, request: Json, denial: Decision) -> None:
        """Tell the service of a denial that it has not seen. The protocol sends that as a `reserve` with a hint."""
        reply = self._reserve(request | {"waiter": self._hints.for_report(denial)})
        # In an outage, the fallback answers instead, and may take units as for any other call.
        self._abandon(reply.decision)

    def _wait_for_planned_call(self) -> Generator[float]:
        """Hold back an early call to a distant service, because it would only be denied."""
        while queue := self._queues.queue_of(self._waiter):
            delay = queue.delay_before_call(self._waiter)
            if not 0 < delay < self._time_left():
                return
            yield delay

    def _call_service(self, hint: Json) -> Generator[float, None, Reply]:
        """Return the job's next reply. Jobs with equal bodies pool their replies, so it may be from another's call."""
        self._raise_if_closed()
        window = self._queues.window_of(self._waiter)
        sender = Sender.for_job(self._waiter, self._body)

        try:
            self._queues.begin_call(self._waiter, window, sender)
            own_reply = self._reserve(self._body | {"waiter": hint})
            self._abandon_spare(window.deliver(sender, own_reply))

            while True:
                self._raise_if_closed()
                if reply := window.take_or_await(sender):
                    return reply
                yield UNTIL_WOKEN_SECONDS
        finally:
            self._abandon_spare(window.withdraw(sender))

    def _abandon_spare(self, reply: Reply | None) -> None:
        """Abandon a reply that no job needs, because one has ended during its call."""
        if reply is not None:
            self._abandon(reply.decision)

    def _back_off(self, denied: Reply, promised_pause: float) -> float:
        """Record a denial, and return the pause until the next call."""
        self._queues.record_denial(self._waiter, denied)
        self._hints.record_denial(denied.decision)

        # Call when the limit should have room, but early enough to keep the job's position at the service.
        pause = min(self._queues.plan_next_call(self._waiter, denied), promised_pause)
        # The service may ask for a longer pause, to give an older job of another process its turn.
        pause = max(pause, denied.min_pause, MIN_PAUSE_SECONDS)
        return min(pause, self._time_left())

    def _time_left(self) -> float:
        return max(self._waiter.deadline - time.monotonic(), 0)

    def _raise_if_closed(self) -> None:
        if self._queues.is_closed:
            raise TidegateError("the client is closed, so the job has not started")


def _can_outwait(denial: Decision, time_left: float) -> bool:
    if denial.retry_after is None:
        return False
    # With `only_held`, open reservations hold the missing units. They may be settled at any moment, so any time helps.
    return time_left > (0 if denial.only_held else denial.retry_after)
