"""Waits for a turn, as clients/README.md describes it. The callers do the waiting, so it serves threads and tasks."""

import math
import time
from collections.abc import Callable, Generator
from dataclasses import dataclass, field, replace

from ._decision import Decision, Json, TidegateError, denied_index, present, requests_in
from ._send_window import Asker, Reply
from ._wait_queues import Name, Waiter, WaitQueues

MAX_PAUSE_MS = 1000
POSITION_SECONDS = 2
UNTIL_WOKEN_SECONDS = 60

Steps = Generator[float, None, Decision]
"""Yields the seconds to pause, unless the waiter is woken before. The first step makes no call."""


@dataclass(kw_only=True)
class Job:
    """One call of schedule()."""

    client_id: str
    """The same for all jobs of a client, so that none yields to a cancelled one."""
    body: Json
    max_wait: float
    waiter: Waiter
    queues: WaitQueues
    decide: Callable[[str, Json], Decision]
    abandon: Callable[[Decision], object]
    """Returns the cost and the permits of a turn that is not used."""
    since: float = field(default_factory=time.monotonic)

    def find_turn(self) -> Steps:
        """Returns a reservation, or a denial."""
        self.waiter.requests = requests_in(self.body)
        self.waiter.until = self.since + self.max_wait
        try:
            self.queues.line_up(self.waiter)
            yield 0
            return (yield from self._poll())
        finally:
            self.queues.leave(self.waiter)

    def _poll(self) -> Steps:
        hint: Json = {"id": self.client_id}
        count = len(self.waiter.names)
        kept_until = [math.inf if count == 1 else 0.0] * count
        denied_at, only_held = None, False
        while True:
            if (denial := (yield from self._come_first())) is not None:
                return denial
            now = time.monotonic()
            waited_ms, left = (now - self.since) * 1000, self._left()
            keep_ms = min(10 + (math.sqrt(waited_ms) / 2 if only_held else waited_ms / 4), MAX_PAUSE_MS, left * 1000)
            hint |= {"waitedMs": waited_ms, "keepMs": [keep_ms if now < until else 0 for until in kept_until]}
            hint |= present(leftMs=left * 1000 if left < math.inf else None)

            reply = yield from self._ask(hint | present(deniedMs=denied_at and (now - denied_at) * 1000))
            decision, asked = reply.decision, reply.asked
            only_held = decision.only_held
            if decision.allowed:
                self.queues.time_next_call(self.waiter, decision, asked)
                return decision
            if decision.retry_after is None or left <= (0 if only_held else decision.retry_after):
                self.queues.share_denial(self.waiter, decision, asked)
                return decision

            self._wait_for(decision, asked)
            hint["waitsFor"] = decision.limit_name
            denied_at = denied_at or time.monotonic()
            for index, part in enumerate(decision.parts):
                if part is not None and not part.allowed:
                    kept_until[index] = max(kept_until[index], time.monotonic() + POSITION_SECONDS)
            pause = min(keep_ms / 1000, self.queues.time_next_call(self.waiter, decision, asked))
            yield min(max(pause, decision._rest, 0.001), self._left())

    def _come_first(self) -> Generator[float, None, Decision | None]:
        """Waits until the job may call the service, or returns the denial with which it gives up."""
        while (wait := self.queues.line_up(self.waiter)) and (queue := self.waiter.queue):
            self._raise_if_closed()
            if self.waiter.late is not None or not self._left():
                denial = queue.denial if self.waiter.late is None else self.waiter.late
                self.queues.leave(self.waiter)
                # Without a denial, the queue waits only for an answer, so the limits may have room for this job too.
                if denial is not None:
                    self._report(denial, queue.name)
                return denial
            yield min(wait, self._left(), UNTIL_WOKEN_SECONDS)
        while self.waiter.queue and 0 < (hold := self.waiter.queue.hold(self.waiter)) < self._left():
            yield hold
        return None

    def _report(self, denial: Decision, name: Name) -> None:
        request = self.waiter.requests[self.waiter.names.index(name)]
        hint: Json = {"id": self.client_id, "waitedMs": 0, "keepMs": []}
        hint |= {"deniedBy": denial.limit_name, "turnMs": (denial.retry_after or 0) * 1000}
        # In an outage, the fallback may have taken units.
        self.abandon(self.decide("reserve", request | {"waiter": hint}))

    def _ask(self, hint: Json) -> Generator[float, None, Reply]:
        """Calls the service, and returns the job's reply. That may be the reply to the call of an equal job."""
        self._raise_if_closed()
        waiter, window = self.waiter, self.queues.window_of(self.waiter)
        index = waiter.names.index(waiter.queue.name) if waiter.queue else 0
        asker = Asker(arrival=waiter.arrival, body=self.body, index=index, wake=waiter.wake)

        try:
            self.queues.begin_call(waiter, window, asker)
            asked = time.monotonic()
            decision = self.decide("reserve", self.body | {"waiter": hint})
            self._abandon_spare(window.deliver(asker, Reply(decision, asked)))

            while True:
                self._raise_if_closed()
                if reply := window.take(asker):
                    return reply
                yield UNTIL_WOKEN_SECONDS
        finally:
            self._abandon_spare(window.withdraw(asker))

    def _abandon_spare(self, reply: Reply | None) -> None:
        """A reply is left over if a job has ended while it was asking."""
        if reply is not None:
            self.abandon(reply.decision)

    def _wait_for(self, denial: Decision, asked: float) -> None:
        """Moves to the queue of the key that the denial describes, so that the job holds up no other key."""
        name = self.waiter.names[denied_index(denial)]
        self.queues.wait_for(self.waiter, name, replace(denial, parts=[], crossed=[]), asked)

    def _left(self) -> float:
        return max(self.since + self.max_wait - time.monotonic(), 0)

    def _raise_if_closed(self) -> None:
        if self.queues.is_closed:
            raise TidegateError("the client is closed, so the job has not started")
