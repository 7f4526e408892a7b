"""The blocking operations that the synchronous client, the asynchronous client and the middlewares share.

Each calls the service. If that is unavailable, the fallback decides by the catalog, the client's copy of the policies.
A reservation has a hold at one of the two: the units and permits that it keeps until it is settled.
"""

import os
import re
import time
from collections.abc import Callable
from functools import partial
from typing import Any

from ._backlog.amounts import Amounts
from ._backlog.backlog import Sum
from ._catalog import lacks_plan
from ._errors import OverloadError, TidegateError, UnavailableError
from ._fallback.fallback import Fallback
from ._fallback.local_hold import LocalHold
from ._log import ThrottledLog
from ._parsing import parse_decision
from ._requests import Json, Used, cost_of, format_duration, validate_cost, without_none
from ._reservations.hold_slot import HoldSlot, slot_of
from ._reservations.keeper import Keeper
from ._reservations.service_hold import ServiceHold
from ._results import Decision, Settlement
from ._transport.remote import Receive, Remote
from ._waiting.job import Job, Steps
from ._waiting.open_jobs import OpenJobs
from ._waiting.queues import WaitQueues
from ._waiting.reply import Reply, parse_reply

WILDCARD_OR_IP_RANGE = re.compile(r"\*|^(\d+\.){3}\d+/\d+$")
MAX_PLAIN_BLOCK_SECONDS = 365 * 86_400

JOBS_CUT_SHORT = "Jobs were still running when close() timed out, so their permits were released. Raise the timeout."
NO_PATTERNS = (
    'reset and block do not support "*" patterns or IP ranges, so only the key with exactly that name was changed. '
    "To reset many keys, include a version number in them and increase it. To block many, use an override."
)
TOO_BUSY = (
    'This process is too busy to make its calls in time. Some are denied with the source "overload". Make fewer calls '
    "at once."
)


class Core:
    """The connections, reservations and jobs of a client in one process. Any thread may use it."""

    def __init__(self, remote: Remote, fallback: Fallback) -> None:
        self.remote = remote
        self.queues = WaitQueues()
        self.open_jobs = OpenJobs()
        self._fallback = fallback
        self._reporter = fallback.reporter
        self._client_id = os.urandom(12).hex()
        self._log = ThrottledLog()
        self._keeper = Keeper(remote, self._log, on_settled=self.queues.wake)

    def decide(self, method: str, body: Json) -> Decision:
        """Make a call that returns a decision. If the service does not answer, the fallback decides."""
        if (repeated := self.repeat(body)) is not None:
            return repeated
        if method == "reserve":
            body = with_new_id(body)
        return self.finish_decision(method, body, partial(self.remote.call, method, body))

    def repeat(self, body: Json) -> Decision | None:
        """See Fallback.repeat(). It makes no call."""
        return self._fallback.repeat(body)

    def finish_decision(self, method: str, body: Json, receive: Receive) -> Decision:
        """Return the service's decision of a call, or that of the fallback if there is no answer."""
        try:
            url, answer = receive()
        except UnavailableError as error:
            return self._fall_back(method, body, error)
        return self._read_answer(body, url, answer)

    def _read_answer(self, body: Json, url: str, answer: Json) -> Decision:
        """Return the decision in an endpoint's answer. If it holds units or permits, keep them from expiring."""
        slot = HoldSlot() if answer["result"].get("ttlMs") else None
        decision = parse_decision(answer, handle=slot)
        self._fallback.observe(self.remote.catalog, body, answer, decision)
        if slot:
            slot.put(self._keeper.keep(url, answer["result"]))
        return decision

    def _fall_back(self, method: str, body: Json, error: UnavailableError) -> Decision:
        """Decide a call that has failed with `error`."""
        is_overload = isinstance(error, OverloadError)
        if is_overload:
            self._log.warn(TOO_BUSY)

        # A lost reservation with a `newId` is cancelled below, so the service will not have its units.
        may_have_run = error.received_by is not None and "newId" not in body
        decision = None
        try:
            catalog = self.remote.catalog
            decision = self._fallback.decide(catalog, method, body, is_overload=is_overload, may_have_run=may_have_run)
        finally:
            if error.received_by and "newId" in body:
                self._end_lost_reservation(error.received_by, body, decision)
        return decision

    def guard(self, body: Json) -> Decision:
        """Decide for a middleware. If the request's plan does not exist, the policy's default limits apply."""
        if not lacks_plan(self.remote.catalog, body):
            try:
                return self.decide("guard", body)
            except TidegateError:
                # The error may have come with the first catalog, which shows that the plan was the cause.
                if not lacks_plan(self.remote.catalog, body):
                    raise

        self._log.warn(f"Using the default limits of policy {body['policy']} for an unknown plan.")
        return self.decide("guard", {name: value for name, value in body.items() if name != "plan"})

    def settle(self, reservation: Decision, used: Used = None) -> Settlement:
        """Settle a reservation with the service, or with the fallback if that has granted it."""
        slot = slot_of(reservation)
        hold = self.begin_settlement(slot, used)
        if isinstance(hold, Settlement):
            return hold
        fields = without_none(used=used)
        send = partial(self.remote.call, "settle", hold.body | fields, hold.url)
        return self.finish_settlement(slot, hold, fields, send)

    def begin_settlement(self, slot: HoldSlot, used: Used) -> ServiceHold | Settlement:
        """Return the hold whose settlement the caller must send, or the result if the service has no part in it."""
        costs = used if isinstance(used, list) else [used]
        for cost in costs:
            validate_cost("used", cost or 0)

        # Taking the hold out of its slot makes sure that only one caller settles it.
        hold = slot.take()
        if hold is None:
            return Settlement(settled=False)
        if isinstance(hold, LocalHold):
            hold.settle(used)
            return Settlement(settled=True)

        self._keeper.begin_settlement(hold)
        return hold

    def finish_settlement(self, slot: HoldSlot, hold: ServiceHold, fields: Json, receive: Receive) -> Settlement:
        """Return the result of a settlement. If there is no answer, it is retried in the background."""

        def receive_and_observe() -> tuple[str, Json]:
            try:
                url, answer = receive()
            except UnavailableError:
                self._fallback.correct(self.remote.catalog, hold.body, fields.get("used"))
                raise
            self._fallback.observe(self.remote.catalog, hold.body, answer)
            return url, answer

        try:
            return self._keeper.finish_settlement(hold, fields, receive_and_observe)
        except TidegateError:
            self.reopen(slot, hold)
            raise

    def reopen(self, slot: HoldSlot, hold: ServiceHold) -> None:
        """Undo begin_settlement() after a mistake, so that the end of the with block can still release the permits."""
        self._keeper.reopen(hold)
        slot.put(hold)

    def settle_later(self, reservation: Decision, used: Used = None) -> None:
        """Like settle(), but leave the call to a background thread."""
        hold = slot_of(reservation).take()
        if isinstance(hold, LocalHold):
            hold.settle(used)
        elif hold is not None:
            self._keeper.settle_later(hold, without_none(used=used))

    def abandon(self, reservation: Decision) -> None:
        """Return the cost and the permits of work that will not start, without waiting."""
        self.settle_later(reservation, used=0)

    def extend(self, reservation: Decision) -> bool:
        """Restart the ttl of a reservation. Those of the fallback never expire."""
        hold = slot_of(reservation).peek()
        if hold is None:
            return False
        return isinstance(hold, LocalHold) or self._keeper.extend(hold)

    def usage(self, body: Json) -> Any:
        """Return the result of `usage`, which must include the units of this client."""
        self._reporter.require_sent()
        _, answer = self.remote.call("usage", body)
        return answer["result"]

    def refund(self, body: Json) -> Decision:
        """Refund at the service. During an outage, refund in the fallback, and owe the service those units."""
        # With an id, a refund whose answer is lost can be owed all the same.
        sent = {"id": os.urandom(12).hex()} | body
        self._reporter.send()
        try:
            _, answer = self.remote.call("refund", sent)
        except OverloadError:
            raise  # the service is up, so the caller can try again
        except UnavailableError as error:
            decision = self._fallback.refund(self.remote.catalog, body)
            if decision is None:
                raise
            id = sent["id"] if error.received_by else body.get("id")
            self._reporter.owe(Sum.of(body, -Amounts.of(cost_of(body)), id))
        else:
            decision = parse_decision(answer)
            self._fallback.observe(self.remote.catalog, body, answer)

        self._fallback.answers.drop_denial(body, ends_block=False)
        return decision

    def reset_all_limits(self, body: Json) -> None:
        """Reset a key at the service and in the fallback. During an outage, owe a refund of the units seen here."""
        self._reporter.send()
        try:
            self._change_key("reset", body)
        except OverloadError:
            raise  # as in refund()
        except UnavailableError as error:
            used = self._fallback.find_used(self.remote.catalog, body)
            if used is None:
                raise
            # If the service has run the reset, a refund would take away later units.
            if not error.received_by:
                self._reporter.owe(Sum.of(body, -used, is_reset=True))

        # Even if the service has answered. Otherwise, the count of one outage would come back in the next.
        self._fallback.reset(self.remote.catalog, body)
        self._fallback.answers.drop_denial(body, ends_block=True)

    def reset_one_limit(self, body: Json) -> None:
        """Reset the limit that the body names, at the service."""
        self._reporter.send()
        self._change_key("reset", body)
        self._fallback.answers.drop_counts(body)
        self._fallback.answers.drop_denial(body, ends_block=False)

    def block(self, body: Json, seconds: float | str) -> None:
        """Block a key at the service, and in later outages."""
        self._change_key("block", body | {"duration": format_duration(seconds)})
        # Only the service reads a text, or a number so large that it may be a Unix time. A check then shows the block.
        if not isinstance(seconds, str) and 0 < seconds <= MAX_PLAIN_BLOCK_SECONDS:
            self._fallback.answers.block(body, seconds)

    def unblock(self, body: Json) -> None:
        """End the block of a key."""
        self._change_key("unblock", body)
        self._fallback.answers.drop_denial(body, ends_block=True)

    def _change_key(self, method: str, body: Json) -> None:
        """Reset, block or unblock a key at the service."""
        self.remote.call(method, body)
        if WILDCARD_OR_IP_RANGE.search(body["key"]):
            self._log.warn(NO_PATTERNS)

    def find_turn(
        self, body: Json, max_wait: float, *, wake: Callable[[], object], abandon: Callable[[Decision], object]
    ) -> Steps:
        """Return the steps in which a job of schedule() waits for its turn. See Job for the arguments."""
        job = Job(
            body,
            max_wait,
            client_id=self._client_id,
            queues=self.queues,
            reserve=self._reserve_for_job,
            wake=wake,
            abandon=abandon,
        )
        return job.find_turn()

    def close(self, timeout: float, caller: object) -> None:
        """See Client.close(). `caller` is the thread or task that closes."""
        deadline = time.monotonic() + timeout
        self.queues.close()

        for job in self.open_jobs.wait(deadline, caller):
            if job.reservation:
                self._log.warn(JOBS_CUT_SHORT)
                self.settle(job.reservation)

        self._keeper.close()
        self._reporter.close()
        self.remote.close()

    def _end_lost_reservation(self, url: str, body: Json, of_fallback: Decision | None) -> None:
        """Settle a reservation that the service may have granted, or may grant later, as when it was frozen.

        If the settlement overtakes the reservation, the store keeps it for the reservation. So one answer is enough.
        """
        used: Used = 0
        if of_fallback is not None and of_fallback.allowed:
            # The backlog gets the final cost of a request that the fallback counts. Another keeps its estimate.
            used = [0 if is_counted else None for is_counted in self._fallback.list_counted(self.remote.catalog, body)]
        self._keeper.settle_later(self._keeper.keep_lost(url, body), {"used": used})

    def _reserve_for_job(self, body: Json) -> Reply:
        """Like decide(), but keep the service's hints for waiting jobs."""
        body = with_new_id(body)
        sent_at = time.monotonic()
        try:
            url, answer = self.remote.call("reserve", body)
        except UnavailableError as error:
            return Reply(self._fall_back("reserve", body, error), sent_at)
        return parse_reply(self._read_answer(body, url, answer), sent_at, answer["result"])


def with_new_id(body: Json) -> Json:
    """Give a reservation an id, with which the client can settle even if the answer is lost."""
    return body | {"newId": os.urandom(12).hex()}
