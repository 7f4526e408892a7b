"""Sends the checks of one tick of an event loop in one HTTP request.

The loop collects the calls, a thread sends them, and the loop then completes their futures. So a batch also shares the
cost of crossing to a thread and back.

The calls of hot keys, which have many open calls, form separate batches. So a flood of one key delays no other key.
"""

import asyncio
from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from functools import partial

from .._core import Core
from .._errors import TidegateError, UnavailableError
from .._requests import Json
from .._results import Decision
from .._transport.call_queue import MAX_IN_FLIGHT
from .._transport.hot_keys import keys_of
from .._transport.protocol import MAX_BYTES, encode_call, raise_for_problem
from .call_pool import CallPools, estimate_bytes

# Two batches can be in flight, so the answer to one shows that the timeout of the other is no outage.
MAX_CALLS = MAX_IN_FLIGHT // 2
MAX_BATCHED_CALL_BYTES = MAX_BYTES // MAX_CALLS

Outcome = Decision | Exception
"""The result of one call. An error is a value here, because it must not affect the other calls of its batch."""


@dataclass(slots=True)
class _Call:
    method: str
    body: Json
    keys: Hashable
    encoded: str
    future: asyncio.Future[Decision]


class Batcher:
    """Collects the calls of each event loop in a process."""

    def __init__(self, core: Core, pools: CallPools) -> None:
        self._core = core
        self._pools = pools
        self._calls_by_group: dict[Hashable, list[_Call]] = {}

    def add(self, method: str, body: Json) -> asyncio.Future[Decision]:
        """Add a call to the batch of the current tick. Lists of requests and large calls are sent alone."""
        loop = asyncio.get_running_loop()
        call = _Call(method, body, keys_of(body), encode_call(method, body), loop.create_future())
        if "requests" in body or len(call.encoded) > MAX_BATCHED_CALL_BYTES:
            self._flush([call])
            return call.future

        # Each policy has its own batches, because a response waits for its slowest call.
        group = loop, method, body["policy"]
        if group not in self._calls_by_group:
            self._calls_by_group[group] = []
            loop.call_soon(lambda: self._flush(self._calls_by_group.pop(group)))
        self._calls_by_group[group].append(call)
        return call.future

    def _flush(self, calls: list[_Call]) -> None:
        """Submit the calls. Their time in the queue begins here, so a blocked event loop does not use it up."""
        normal: list[_Call] = []
        hot: list[_Call] = []
        for call in calls:
            is_hot = self._pools.enter(call.keys)  # the pool stops counting the call when its batch ends
            if is_hot:
                hot.append(call)
            else:
                normal.append(call)

        self._submit_batches(normal, is_hot=False)
        self._submit_batches(hot, is_hot=True)

    def _submit_batches(self, calls: list[_Call], *, is_hot: bool) -> None:
        for start in range(0, len(calls), MAX_CALLS):
            batch = calls[start : start + MAX_CALLS]
            size = sum(estimate_bytes(call.encoded) for call in batch)
            send = partial(self._send, batch, is_hot=is_hot)
            try:
                self._pools.submit(send, size, [call.keys for call in batch], is_hot=is_hot)
            except RuntimeError as error:
                # Python starts no thread while it exits.
                self._deliver(batch, [error] * len(batch))

    def _send(self, batch: list[_Call], *, is_hot: bool) -> None:
        """Send a batch from a thread of the pool, and pass the outcomes to the event loop."""
        # A task may have been cancelled while its batch was queued.
        calls = [call for call in batch if not call.future.done()]
        if not calls:
            return

        try:
            encoded = [call.encoded for call in calls]
            url, answers = self._core.remote.send(encoded, is_hot=is_hot, method=calls[0].method)
        except Exception as error:
            outcomes = [self._outcome_of_failure(call, error) for call in calls]
        else:
            outcomes = [self._outcome_of_answer(call, url, answer) for call, answer in zip(calls, answers, strict=True)]

        try:
            calls[0].future.get_loop().call_soon_threadsafe(self._deliver, calls, outcomes)
        except RuntimeError:
            # The loop has ended.
            for outcome in outcomes:
                self._abandon(outcome)

    def _outcome_of_answer(self, call: _Call, url: str, answer: Json) -> Outcome:
        try:
            raise_for_problem(answer)
            return self._core.read_answer(call.body, url, answer)
        except Exception as error:
            return self._outcome_of_failure(call, error)

    def _outcome_of_failure(self, call: _Call, error: Exception) -> Outcome:
        if isinstance(error, UnavailableError):
            try:
                return self._core.fall_back(call.method, call.body, error)
            except Exception as fallback_error:
                return fallback_error

        # Raising an error changes its traceback, so the tasks of a batch must not share one.
        return type(error)(*error.args) if isinstance(error, TidegateError) else error

    def _deliver(self, calls: list[_Call], outcomes: Sequence[Outcome]) -> None:
        for call, outcome in zip(calls, outcomes, strict=True):
            if call.future.done():
                self._abandon(outcome)
            elif isinstance(outcome, Decision):
                call.future.set_result(outcome)
            else:
                call.future.set_exception(outcome)

    def _abandon(self, outcome: Outcome) -> None:
        """Release the permits of a cancelled task.

        Calls that need permits are normally sent alone, but the client's copy of the policies may be outdated.
        """
        if isinstance(outcome, Decision):
            self._core.abandon(outcome)
