"""One call of schedule(): a job repeats `reserve` until it is allowed, or until no wait within `max_wait` helps.

A job never sleeps itself. It is a generator that yields its pauses, so the same code serves threads and asyncio tasks.
"Waiting for a turn" in clients/README.md specifies the protocol.
"""

import time
from collections.abc import Callable, Generator
from dataclasses import replace

from .._errors import TidegateError
from .._requests import Json, requests_in
from .._results import Decision, denied_index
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
        arrived_at = time.monotonic()
        self._body = body
        self._queues = queues
        self._reserve = reserve
        self._abandon = abandon
        self._waiter = Waiter(requests_in(body), deadline=arrived_at + max_wait, wake=wake)
        self._hints = WaiterHints(client_id, arrived_at, request_count=len(self._waiter.requests))

    def find_turn(self) -> Steps:
        """Return a reservation, or a denial."""
        try:
            self._queues.line_up(self._waiter)
            yield 0
            return (yield from self._poll())
        finally:
            self._queues.leave(self._waiter)

    def _poll(self) -> Steps:
        while True:
            denial = yield from self._wait_in_queue()
            if denial is not None:
                return denial

            time_left = self._time_left()
            hint, max_pause = self._hints.for_next_call(time_left)
            reply = yield from self._call_service(hint)
            decision = reply.decision

            if decision.allowed:
                self._queues.plan_next_call(self._waiter, reply)
                return decision
            if not _can_outwait(decision, time_left):
                self._queues.share_denial(self._waiter, reply)
                return decision

            self._move_to_denying_key(reply)
            self._hints.record_denial(decision)
            pause = min(max_pause, self._queues.plan_next_call(self._waiter, reply))
            yield min(max(pause, reply.min_pause, MIN_PAUSE_SECONDS), self._time_left())

    def _wait_in_queue(self) -> Generator[float, None, Decision | None]:
        """Wait until the job may call the service, or return the denial with which it gives up."""
        waiter = self._waiter
        while True:
            wait = self._queues.line_up(waiter)
            if wait == 0 or waiter.queue is None:
                break
            self._raise_if_closed()
            if waiter.final_denial is not None or self._time_left() == 0:
                return self._give_up(waiter.queue)
            yield min(wait, self._time_left(), UNTIL_WOKEN_SECONDS)

        yield from self._wait_for_planned_call()
        return None

    def _wait_for_planned_call(self) -> Generator[float, None, None]:
        """Hold back an early call to a distant service, because it would only be denied."""
        while queue := self._waiter.queue:
            delay = queue.delay_before_call(self._waiter)
            if not 0 < delay < self._time_left():
                return
            yield delay

    def _give_up(self, queue: WaitQueue) -> Decision | None:
        """Leave the queue from behind other jobs. Return None if the job should still make one call."""
        denial = queue.denial if self._waiter.final_denial is None else self._waiter.final_denial
        self._queues.leave(self._waiter)
        if denial is None:
            # The queue waits only for an answer, so the limits may have room for this job too.
            return None

        # The service has not seen this denial, so report it. In an outage, the fallback may take units for the report.
        report = self._waiter.request_in(queue) | {"waiter": self._hints.for_report(denial)}
        self._abandon(self._reserve(report).decision)
        return denial

    def _call_service(self, hint: Json) -> Generator[float, None, Reply]:
        """Return the job's next reply. Jobs with equal bodies pool their replies, so it may be from another's call."""
        self._raise_if_closed()
        waiter = self._waiter
        window = self._queues.window_of(waiter)
        index = waiter.index_in(waiter.queue) if waiter.queue else 0
        sender = Sender(arrival=waiter.arrival, body=self._body, request_index=index, wake=waiter.wake)

        try:
            self._queues.begin_call(waiter, window, sender)
            received = self._reserve(self._body | {"waiter": hint})
            self._abandon_spare(window.deliver(sender, received))

            while True:
                self._raise_if_closed()
                if reply := window.take(sender):
                    return reply
                yield UNTIL_WOKEN_SECONDS
        finally:
            self._abandon_spare(window.withdraw(sender))

    def _abandon_spare(self, reply: Reply | None) -> None:
        """Abandon a reply that no job needs, because one has ended during its call."""
        if reply is not None:
            self._abandon(reply.decision)

    def _move_to_denying_key(self, reply: Reply) -> None:
        """Wait in the queue of the key that has denied a list, so that the job holds up none of its other keys."""
        name = self._waiter.queue_names[denied_index(reply.decision)]
        denial_of_key = replace(reply.decision, parts=[], crossed=[])
        self._queues.wait_for(self._waiter, name, replace(reply, decision=denial_of_key))

    def _time_left(self) -> float:
        return max(self._waiter.deadline - time.monotonic(), 0)

    def _raise_if_closed(self) -> None:
        if self._queues.is_closed:
            raise TidegateError("the client is closed, so the job has not started")


def _can_outwait(denial: Decision, time_left: float) -> bool:
    if denial.retry_after is None:
        return False
    # A settlement may free held units at any moment, so their `retry_after` is only a hint.
    return time_left > (0 if denial.only_held else denial.retry_after)
