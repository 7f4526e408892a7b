"""Sends the checks of one tick of an event loop in one HTTP request.

The loop collects the calls, a thread sends them, and the loop then completes their futures. So a batch also shares the
cost of crossing to a thread and back.
"""

import asyncio
from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from functools import partial

from .._core import Core
from .._errors import TidegateError, UnavailableError
from .._requests import Json
from .._results import Decision
from .._transport.busy_keys import keys_of
from .._transport.call_queue import MAX_IN_FLIGHT
from .._transport.protocol import MAX_BYTES, encode_call, raise_for_problem
from .call_pool import estimate_bytes

# Two batches can be in flight, so the answer to one shows that the timeout of the other is no outage.
MAX_CALLS = MAX_IN_FLIGHT // 2

Outcome = Decision | Exception


@dataclass(slots=True)
class _Call:
    method: str
    body: Json
    keys: Hashable
    encoded: str
    future: asyncio.Future[Decision]


def decide_in_batch(core: Core, method: str, body: Json) -> asyncio.Future[Decision]:
    """Add a call to the batch of the current tick. Lists and large calls are sent alone."""
    loop = asyncio.get_running_loop()
    call = _Call(method, body, keys_of(body), encode_call(method, body), loop.create_future())
    if "requests" in body or len(call.encoded) > MAX_BYTES // MAX_CALLS:
        _flush(core, [call])
        return call.future

    # Each policy has its own batches, because a response waits for its slowest call.
    group = loop, method, body["policy"]
    if group not in core.open_batches:
        core.open_batches[group] = []
        loop.call_soon(lambda: _flush(core, core.open_batches.pop(group)))
    core.open_batches[group].append(call)
    return call.future


def _flush(core: Core, calls: list[_Call]) -> None:
    """Split calls into batches. Their time in the queue begins here, so a blocked event loop does not use it up."""
    quiet: list[_Call] = []
    busy: list[_Call] = []
    for call in calls:
        is_busy = core.busy_keys.enter(call.keys)
        if is_busy:
            busy.append(call)
        else:
            quiet.append(call)

    for start in range(0, len(quiet), MAX_CALLS):
        _submit(core, quiet[start : start + MAX_CALLS], is_busy=False)
    for start in range(0, len(busy), MAX_CALLS):
        _submit(core, busy[start : start + MAX_CALLS], is_busy=True)


def _submit(core: Core, batch: list[_Call], *, is_busy: bool) -> None:
    pool = core.busy_pool if is_busy else core.call_pool
    size = sum(estimate_bytes(call.encoded) for call in batch)
    try:
        sent = pool.submit_or_shed(partial(_run_in_thread, core, batch, is_busy=is_busy), size)
        sent.add_done_callback(lambda _: core.busy_keys.leave(*(call.keys for call in batch)))
    except RuntimeError as error:
        # Python starts no thread while it exits.
        _deliver(core, batch, [error] * len(batch))


def _run_in_thread(core: Core, batch: list[_Call], *, is_busy: bool) -> None:
    # A task may have been cancelled while its batch was queued.
    calls = [call for call in batch if not call.future.done()]
    if not calls:
        return

    try:
        url, answers = core.remote.send([call.encoded for call in calls], is_busy=is_busy, method=calls[0].method)
    except Exception as error:
        outcomes = [_outcome_of_failure(core, call, error) for call in calls]
    else:
        outcomes = [_outcome_of_answer(core, call, url, answer) for call, answer in zip(calls, answers, strict=True)]

    try:
        calls[0].future.get_loop().call_soon_threadsafe(_deliver, core, calls, outcomes)
    except RuntimeError:
        # The loop has ended.
        for outcome in outcomes:
            _abandon(core, outcome)


def _outcome_of_answer(core: Core, call: _Call, url: str, answer: Json) -> Outcome:
    try:
        raise_for_problem(answer)
        return core.accept(url, answer)
    except Exception as error:
        return _outcome_of_failure(core, call, error)


def _outcome_of_failure(core: Core, call: _Call, error: Exception) -> Outcome:
    if isinstance(error, UnavailableError):
        try:
            return core.fall_back(call.method, call.body, error)
        except Exception as mistake:
            return mistake

    # Each task gets a copy, because it adds its traceback to the error.
    return type(error)(*error.args) if isinstance(error, TidegateError) else error


def _deliver(core: Core, calls: list[_Call], outcomes: Sequence[Outcome]) -> None:
    for call, outcome in zip(calls, outcomes, strict=True):
        if call.future.done():
            _abandon(core, outcome)
        elif isinstance(outcome, Decision):
            call.future.set_result(outcome)
        else:
            call.future.set_exception(outcome)


def _abandon(core: Core, outcome: Outcome) -> None:
    """Release the permits of a cancelled task. A batched call has some only if the catalog did not show them."""
    if isinstance(outcome, Decision):
        core.abandon(outcome)
