"""Sends the calls of one tick of an event loop in one HTTP request.

The loop collects the calls, a thread sends them, and the loop then completes their futures. So a batch also shares the
cost of crossing to a thread and back.

The calls of hot keys, which have many open calls, form separate batches. So a flood of one key delays no other key.
"""

import asyncio
import copy
from abc import ABC, abstractmethod
from collections.abc import Sequence
from functools import partial
from typing import Any, NoReturn

from .._errors import TidegateError
from .._requests import Json
from .._transport.call_queue import MAX_IN_FLIGHT
from .._transport.hot_keys import keys_of
from .._transport.protocol import MAX_BYTES, raise_for_problem
from .._transport.remote import Receive, Remote
from .call_pool import CallPools, estimate_bytes

# Two batches can be in flight, so the answer to one shows that the timeout of the other is no outage.
MAX_CALLS = MAX_IN_FLIGHT // 2
MAX_BATCHED_CALL_BYTES = MAX_BYTES // MAX_CALLS


class BatchedCall[T](ABC):
    """A call of the running task, whose result has the type T."""

    def __init__(self, method: str, requests: list[Json], encoded: str, granted_by: str | None = None) -> None:
        """See Remote.send() for `method` and `granted_by`."""
        self.method = method
        self.requests = requests
        self.keys = keys_of(requests)
        self.encoded = encoded
        self.granted_by = granted_by
        self.future: asyncio.Future[T] = asyncio.get_running_loop().create_future()

    @abstractmethod
    def is_wanted(self) -> bool:
        """Return whether the call is still to be sent. Its task may have been cancelled while its batch was queued."""

    @abstractmethod
    def finish(self, receive: Receive) -> T:
        """Return the result, from the answer or the error of `receive`. This runs in the sending thread."""

    @abstractmethod
    def abandon(self, result: T) -> None:
        """Clean up a result whose task has been cancelled."""


Call = BatchedCall[Any]
# The loop, the method, the policy, and the node that has granted the reservations.
Group = tuple[asyncio.AbstractEventLoop, str, str, str | None]


class Batcher:
    """Collects the calls of each event loop in a process."""

    def __init__(self, remote: Remote, pools: CallPools) -> None:
        self._remote = remote
        self._pools = pools
        self._calls_by_group: dict[Group, list[Call]] = {}

    def add[T](self, call: BatchedCall[T]) -> asyncio.Future[T]:
        """Add a call to the batch of the current tick. Lists of requests and large calls are sent alone."""
        if len(call.requests) > 1 or len(call.encoded) > MAX_BATCHED_CALL_BYTES:
            self._flush([call])
            return call.future

        # Each policy has its own batches, because a response waits for its slowest call.
        loop = call.future.get_loop()
        group = loop, call.method, call.requests[0]["policy"], call.granted_by
        if group not in self._calls_by_group:
            self._calls_by_group[group] = []
            loop.call_soon(lambda: self._flush(self._calls_by_group.pop(group, [])))
        self._calls_by_group[group].append(call)
        return call.future

    def flush_stopped_loops(self) -> None:
        """Send the settlements of event loops that stopped before the end of their tick."""
        for group in list(self._calls_by_group):
            loop, method, *_ = group
            if method == "settle" and not loop.is_running():
                self._flush(self._calls_by_group.pop(group, []))

    def _flush(self, calls: list[Call]) -> None:
        """Submit the calls. Their time in the queue begins here, so a blocked event loop does not use it up."""
        normal: list[Call] = []
        hot: list[Call] = []
        for call in calls:
            # The pool stops counting the call when its batch ends. Settlements do not queue, so they are not counted.
            is_hot = not call.granted_by and self._pools.enter(call.keys)
            if is_hot:
                hot.append(call)
            else:
                normal.append(call)

        self._submit_batches(normal, is_hot=False)
        self._submit_batches(hot, is_hot=True)

    def _submit_batches(self, calls: list[Call], *, is_hot: bool) -> None:
        for start in range(0, len(calls), MAX_CALLS):
            batch = calls[start : start + MAX_CALLS]
            try:
                self._submit(batch, is_hot=is_hot)
            except RuntimeError as error:
                # Python starts no thread while it exits.
                _deliver(batch, [_outcome_of(call, partial(_raise, error)) for call in batch])

    def _submit(self, batch: list[Call], *, is_hot: bool) -> None:
        send = partial(self._send, batch, is_hot=is_hot)
        if batch[0].granted_by:
            self._pools.for_holds.submit_in_order(send)
        else:
            size = sum(estimate_bytes(call.encoded) for call in batch)
            self._pools.submit(send, size, [call.keys for call in batch], is_hot=is_hot)

    def _send(self, batch: list[Call], *, is_hot: bool) -> None:
        """Send a batch from a thread of the pool, and pass the outcomes to the event loop."""
        calls = [call for call in batch if call.is_wanted()]
        if not calls:
            return

        first = calls[0]
        try:
            encoded = [call.encoded for call in calls]
            url, answers = self._remote.send(encoded, granted_by=first.granted_by, is_hot=is_hot, method=first.method)
        except Exception as error:
            outcomes = [_outcome_of(call, partial(_raise, error)) for call in calls]
        else:
            pairs = zip(calls, answers, strict=True)
            outcomes = [_outcome_of(call, partial(_receive, url, answer)) for call, answer in pairs]

        try:
            first.future.get_loop().call_soon_threadsafe(_deliver, calls, outcomes)
        except RuntimeError:
            # The loop has ended.
            for call, outcome in zip(calls, outcomes, strict=True):
                _abandon(call, outcome)


def _receive(url: str, answer: Json) -> tuple[str, Json]:
    raise_for_problem(answer)
    return url, answer


def _raise(error: Exception) -> NoReturn:
    # Raising an error changes its traceback, so the tasks of a batch must not share one.
    raise copy.copy(error) if isinstance(error, TidegateError) else error


def _outcome_of[T](call: BatchedCall[T], receive: Receive) -> T | Exception:
    """Finish a call. An error is a value here, because it must not affect the other calls of its batch."""
    try:
        return call.finish(receive)
    except Exception as error:
        return error


def _deliver(calls: list[Call], outcomes: Sequence[object]) -> None:
    for call, outcome in zip(calls, outcomes, strict=True):
        if call.future.done():
            _abandon(call, outcome)
        elif isinstance(outcome, Exception):
            call.future.set_exception(outcome)
        else:
            call.future.set_result(outcome)


def _abandon(call: Call, outcome: object) -> None:
    if not isinstance(outcome, Exception):
        call.abandon(outcome)
