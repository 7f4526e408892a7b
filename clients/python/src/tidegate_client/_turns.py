"""Waits for a turn, as clients/README.md describes it. The callers do the waiting, so it serves threads and tasks."""

import math
import os
import time
from collections.abc import Callable, Generator
from dataclasses import dataclass, field, replace

from ._decision import Decision, Json, TidegateError, present, requests_in
from ._fallback import deny
from ._spacing import Spacing
from ._wait_queues import Waiter, WaitQueues

MAX_PAUSE_MS = 1000
POSITION_SECONDS = 2
FRESH_PEEK_SECONDS = 0.1
"""A job that was held back for longer peeks for a block again. After shorter waits, that would lower the rate."""

Steps = Generator[float | None, None, Decision]
"""Yields the seconds to pause, unless the waiter is woken before. The first step, and one after None, makes no call."""


@dataclass(kw_only=True)
class Job:
    """One call of schedule()."""

    body: Json
    max_wait: float
    waiter: Waiter
    queues: WaitQueues
    spacing: Spacing
    decide: Callable[[str, Json], Decision]
    may_queue: Callable[[Json], bool]
    abandon: Callable[[Decision], object]
    """Returns the cost and the permits of a turn that is not used."""
    since: float = field(default_factory=time.monotonic)

    def find_turn(self) -> Steps:
        """Returns a reservation whose delay has passed, or a denial."""
        try:
            self.queues.line_up(self.waiter)
            yield 0
            return (yield from self._poll())
        finally:
            self.queues.leave(self.waiter)

    def _poll(self) -> Steps:
        hint: Json = {"id": os.urandom(12).hex()}
        count = len(self.waiter.names)
        kept_until = [math.inf if count == 1 else 0.0] * count
        denied_at, only_held = None, False
        while True:
            while queue := self.queues.line_up(self.waiter):
                self._raise_if_closed()
                if not self._left():
                    self.queues.leave(self.waiter)
                    # If the queue waits only for an answer, the limits may have room for this job too.
                    return (yield from self._ask({})) if (denial := queue.denial) is None else denial
                yield min(self._left(), 60)
            now = time.monotonic()
            waited_ms = (now - self.since) * 1000
            keep_ms = min(10 + (math.sqrt(waited_ms) / 2 if only_held else waited_ms / 4), MAX_PAUSE_MS)
            hint |= {"waitedMs": waited_ms, "keepMs": [keep_ms if now < until else 0 for until in kept_until]}
            decision = yield from self._ask({"waiter": hint | present(deniedMs=denied_at and (now - denied_at) * 1000)})
            left, only_held = self._left(), decision.only_held
            if decision.allowed or decision.retry_after is None or left <= (0 if only_held else decision.retry_after):
                return decision
            self._wait_for(decision)
            denied_at = denied_at or time.monotonic()
            for index, part in enumerate(decision.parts):
                if part is not None and not part.allowed:
                    kept_until[index] = max(kept_until[index], time.monotonic() + POSITION_SECONDS)
            yield min(decision.retry_after, keep_ms / 1000, left)

    def _ask(self, hint: Json) -> Steps:
        """Reserves, and waits for the delay. The job stays in its queue meanwhile, so later jobs take no slots."""
        self._raise_if_closed()
        # A slot in a leaky bucket cannot be returned, so peek first.
        for request in requests_in(self.body) if self.max_wait < math.inf else ():
            if self.may_queue(request) and (peeked := self._peek(request)).delay > self._left():
                return too_late(peeked)
        asked = time.monotonic()
        turn, result = self.decide("reserve", self.body | hint), None
        try:
            decision = (yield from self._start(turn, asked + turn.delay)) if turn.allowed else turn
            self._raise_if_closed()
            result = decision
            return result
        finally:
            if result is not turn:
                self.abandon(turn)

    def _start(self, turn: Decision, due: float) -> Steps:
        """Returns the turn once its slot has come, and no late job holds it back."""
        decision = turn
        if turn.delay:
            index = next((at for at, part in enumerate(turn.parts) if part and part.delay == turn.delay), 0)
            decision = yield from self._delay(turn, index, turn.delay, peek=True)
        while decision.allowed and turn._gaps:
            # A task starts only when its event loop has time, so the next step must run there.
            yield None
            if not (held := self.spacing.start(list(zip(self.waiter.names, turn._gaps, strict=True)), due)):
                break
            index, seconds = held
            decision = yield from self._delay(turn, index, seconds, peek=seconds > FRESH_PEEK_SECONDS)
        return decision

    def _delay(self, turn: Decision, index: int, seconds: float, *, peek: bool) -> Steps:
        """Waits for one request. Returns the turn, or a denial if that takes too long or a key is blocked meanwhile."""
        part = turn.parts[index] if turn.parts else None
        denial = too_late(replace(part or turn, parts=turn.parts, delay=seconds))
        if seconds > self._left():
            return denial
        self._wait_for(denial)
        start = time.monotonic() + seconds
        while (left := start - time.monotonic()) > 0:
            self._raise_if_closed()
            yield left
        # Only a blocked key is denied a cost of 0.
        peeks = [self._peek(request | {"cost": 0}) for request in requests_in(self.body) if peek]
        return next((replace(peeked, parts=[*peeks]) for peeked in peeks if not peeked.allowed), turn)

    def _wait_for(self, denial: Decision) -> None:
        """Moves to the queue of the key that the denial describes, so that the job holds up no other key."""
        names = [None if part is None else (part.policy, part.key) for part in denial.parts]
        index = names.index(name) if (name := (denial.policy, denial.key)) in names else 0
        self.queues.join(self.waiter, self.waiter.names[index]).denial = replace(denial, parts=[], crossed=[])

    def _peek(self, request: Json) -> Decision:
        return self.decide("peek", present(**request | {"ttl": None}))

    def _left(self) -> float:
        return max(self.since + self.max_wait - time.monotonic(), 0)

    def _raise_if_closed(self) -> None:
        if self.queues.is_closed:
            raise TidegateError("the client is closed, so the job has not started")


def too_late(decision: Decision) -> Decision:
    """The denial of a job whose slot in a queue is later than it may wait."""
    return deny(replace(decision, delay=0, _held=[]), decision.delay)
