"""The operations that the synchronous client, the asynchronous client and the middlewares share."""

import os
import re
import time
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from ._aio.call_pool import CallPool
from ._catalog import lacks_plan
from ._errors import OverloadError, TidegateError, UnavailableError
from ._fallback.fallback import Fallback
from ._fallback.local_counts import LocalHold
from ._log import ThrottledLog
from ._parsing import parse_decision
from ._requests import Json, Used, validate_cost, without_none
from ._reservations.keeper import Keeper
from ._results import Decision, Settlement
from ._transport.busy_keys import BusyKeys
from ._transport.remote import Remote
from ._waiting.job import Job, Steps
from ._waiting.queues import WaitQueues

CLOSE_POLL_SECONDS = 0.01
WAITING_JOB_GRACE_SECONDS = 1
"""A job that close() has woken needs a moment to return its reservation, even if the timeout is 0."""

LOOKS_LIKE_PATTERN = re.compile(r"\*|^(\d+\.){3}\d+/\d+$")

JOBS_CUT_SHORT = "Jobs were still running when close() timed out, so their permits were released. Raise the timeout."
NO_PATTERNS = (
    'reset and block do not support "*" patterns or IP ranges, so only the key with exactly that name was changed. '
    "To reset many keys, include a version number in them and increase it. To block many, use an override."
)
TOO_BUSY = (
    'This process is too busy to make its calls in time. Some are denied with the source "overload". Make fewer calls '
    "at once."
)


@dataclass(eq=False)
class OpenJob:
    """A `with` block of schedule() that has not ended."""

    owner: object
    """Its thread or task."""
    reservation: Decision | None = None
    """None while it waits."""


class Core:
    """The state of a client in one process. A forked child must not use the connections and locks of its parent."""

    def __init__(self, remote: Remote, fallback: Fallback) -> None:
        self.remote = remote
        self.queues = WaitQueues()
        self._fallback = fallback
        self._id = os.urandom(12).hex()
        self._log = ThrottledLog()
        self._keeper = Keeper(remote, self._log, on_settled=self.queues.wake)
        self._jobs: set[OpenJob] = set()

        # The rest serves asyncio tasks, and starts threads only when it is used. Busy keys and settlements have
        # separate pools, so that a flood of one key delays no other call.
        self.busy_keys = BusyKeys()
        self.call_pool = CallPool()
        self.busy_pool = CallPool()
        self.settle_pool = CallPool()
        self.open_batches: dict[Hashable, list[Any]] = {}

    def decide(self, method: str, body: Json) -> Decision:
        """Make a call that returns a decision. If the service does not answer, the fallback decides."""
        try:
            url, answer = self.remote.call(method, body)
        except UnavailableError as error:
            return self.fall_back(method, body, error)
        return self.accept(url, answer)

    def accept(self, url: str, answer: Json) -> Decision:
        """Return the decision in an endpoint's answer. If it holds units or permits, keep them from expiring."""
        decision = parse_decision(answer)
        if answer["result"].get("ttlMs"):
            decision._holds.append(self._keeper.keep(url, answer["result"]))
        return decision

    def fall_back(self, method: str, body: Json, error: UnavailableError) -> Decision:
        """Decide a call that has failed with `error`."""
        is_overload = isinstance(error, OverloadError)
        if is_overload:
            self._log.warn(TOO_BUSY)
        return self._fallback.decide(self.remote.catalog, method, body, is_overload=is_overload)

    def guard(self, body: Json) -> Decision:
        """Decide for a middleware. A caller whose plan does not exist is neither locked out nor unlimited."""
        if not lacks_plan(self.remote.catalog, body):
            try:
                return self.decide("guard", body)
            except TidegateError:
                # The response may have brought the first catalog.
                if not lacks_plan(self.remote.catalog, body):
                    raise

        self._log.warn(f"Using the default limits of policy {body['policy']} for an unknown plan.")
        return self.decide("guard", without_none(**body | {"plan": None}))

    def settle(self, reservation: Decision, used: Used = None) -> Settlement:
        """Settle a reservation with the service, or with the fallback if that has granted it."""
        costs = used if isinstance(used, list) else [used]
        for cost in costs:
            validate_cost("used", cost or 0)

        hold = reservation._take_hold()
        if hold is None:
            return Settlement(settled=False)
        if isinstance(hold, LocalHold):
            hold.settle(used)
            return Settlement(settled=True)

        try:
            return self._keeper.settle(hold, without_none(used=used))
        except TidegateError:
            # The end of the with block can still release the permits.
            reservation._holds.append(hold)
            raise

    def settle_later(self, reservation: Decision, used: int | None = None) -> None:
        """Like settle(), but leave the call to a background thread."""
        hold = reservation._take_hold()
        if isinstance(hold, LocalHold):
            hold.settle(used)
        elif hold is not None:
            self._keeper.settle_later(hold, without_none(used=used))

    def abandon(self, reservation: Decision) -> None:
        """Return the cost and the permits of work that will not start, without waiting."""
        self.settle_later(reservation, used=0)

    def extend(self, reservation: Decision) -> bool:
        """Restart the ttl of a reservation. Those of the fallback never expire."""
        return any(isinstance(hold, LocalHold) or self._keeper.extend(hold) for hold in reservation._holds)

    def refund(self, body: Json) -> Decision:
        """Refund at the service, or during an outage in the fallback."""
        try:
            _, answer = self.remote.call("refund", body)
        except OverloadError:
            raise
        except UnavailableError:
            decision = self._fallback.refund(self.remote.catalog, body)
            if decision is None:
                raise
            return decision
        return parse_decision(answer)

    def reset_all_limits(self, body: Json) -> None:
        """Reset a key at the service and in the fallback."""
        try:
            self.change_key("reset", body)
        except OverloadError:
            raise
        except UnavailableError:
            if not self._fallback.replaces_service(self.remote.catalog, body):
                raise

        # Also after an answer, or the count of one outage would come back in the next.
        self._fallback.reset(self.remote.catalog, body)

    def change_key(self, method: str, body: Json) -> None:
        """Reset, block or unblock a key at the service."""
        self.remote.call(method, body)
        if LOOKS_LIKE_PATTERN.search(body["key"]):
            self._log.warn(NO_PATTERNS)

    def find_turn(
        self, body: Json, max_wait: float, *, wake: Callable[[], object], abandon: Callable[[Decision], object]
    ) -> Steps:
        """Return the steps of a new job. See Job for the arguments."""
        job = Job(
            body, max_wait, client_id=self._id, queues=self.queues, decide=self.decide, wake=wake, abandon=abandon
        )
        return job.find_turn()

    @contextmanager
    def track_job(self, owner: object) -> Iterator[OpenJob]:
        """Make close() wait for the block."""
        job = OpenJob(owner)
        self._jobs.add(job)
        try:
            yield job
        finally:
            self._jobs.discard(job)

    def close(self, timeout: float, caller: object) -> None:
        """See Client.close(). `caller` is the thread or task that closes."""
        deadline = time.monotonic() + timeout
        self.queues.close()

        for job in self._wait_for_jobs(deadline, caller):
            if job.reservation:
                self._log.warn(JOBS_CUT_SHORT)
                self.settle(job.reservation)

        self._keeper.close()
        self.remote.close()

    def _wait_for_jobs(self, deadline: float, caller: object) -> list[OpenJob]:
        """Return the jobs that are still open at the deadline."""
        # A job of the caller, which may be a signal handler, cannot end meanwhile. It settles later.
        while jobs := [job for job in self._jobs.copy() if job.owner != caller]:
            is_any_waiting = any(job.reservation is None for job in jobs)
            grace = WAITING_JOB_GRACE_SECONDS if is_any_waiting else 0
            if time.monotonic() >= deadline + grace:
                break
            time.sleep(CLOSE_POLL_SECONDS)
        return jobs
