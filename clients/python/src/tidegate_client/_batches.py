"""Sends the checks of one tick of an event loop in one request, so they also cross to a thread and back together."""

import asyncio
from collections.abc import Hashable
from dataclasses import dataclass
from functools import partial

from ._busy_keys import name_of
from ._call_queue import MAX_IN_FLIGHT
from ._callers import bytes_of
from ._client import Client
from ._decision import Decision, Json, TidegateError
from ._remote import MAX_BYTES, encode_call, require_result

# Two batches can be in flight, so the answer to one shows that the timeout of the other is no outage.
MAX_CALLS = MAX_IN_FLIGHT // 2


@dataclass(slots=True)
class Call:
    method: str
    body: Json
    name: Hashable
    encoded: str
    future: asyncio.Future[Decision]


def decide_in_batch(client: Client, method: str, body: Json) -> asyncio.Future[Decision]:
    """Each policy has its own batches, because an answer waits for the slowest call. Lists and large calls go alone."""
    loop, batches = asyncio.get_running_loop(), client._own.batches
    call = Call(method, body, name_of(body), encode_call(method, body), loop.create_future())
    if "requests" in body or len(call.encoded) > MAX_BYTES // MAX_CALLS:
        start(client, [call])
    elif (name := (loop, method, body["policy"])) in batches:
        batches[name].append(call)
    else:
        batches[name] = [call]
        loop.call_soon(lambda: start(client, batches.pop(name)))
    return call.future


def start(client: Client, calls: list[Call]) -> None:
    """The time in the queue begins here, so a blocked event loop does not use it up."""
    busy_keys = client._own.busy_keys
    quiet: list[Call] = []
    busy: list[Call] = []
    for call in calls:
        (busy if busy_keys.enter(call.name) else quiet).append(call)
    for group in quiet, busy:
        for at in range(0, len(group), MAX_CALLS):
            submit_batch(client, group[at : at + MAX_CALLS], group is busy)


def submit_batch(client: Client, batch: list[Call], is_busy: bool) -> None:
    own, size = client._own, sum(bytes_of(call.encoded) for call in batch)
    try:
        sent = (own.busy_callers if is_busy else own.callers).enqueue(partial(send, client, batch, is_busy), size)
        sent.add_done_callback(lambda _: own.busy_keys.leave(*(call.name for call in batch)))
    except RuntimeError as error:
        # Python starts no thread while it exits.
        deliver(client, batch, [error] * len(batch))


def send(client: Client, batch: list[Call], is_busy: bool) -> None:
    """Runs in a thread."""
    if not (calls := [call for call in batch if not call.future.done()]):
        return
    failure: Exception | None = None
    try:
        encoded = [call.encoded for call in calls]
        url, answers = client._own.remote.send(encoded, is_busy=is_busy, method=calls[0].method)
    except Exception as error:
        failure = error

    def answer_to(at: int) -> tuple[str, Json]:
        if failure:
            # Each task adds its own traceback to an error.
            raise type(failure)(*failure.args) if isinstance(failure, TidegateError) else failure
        return url, require_result(answers[at])

    results: list[Decision | Exception] = []
    for at, call in enumerate(calls):
        try:
            results.append(client._decide(call.method, call.body, partial(answer_to, at)))
        except Exception as error:
            results.append(error)
    try:
        calls[0].future.get_loop().call_soon_threadsafe(deliver, client, calls, results)
    except RuntimeError:
        # The loop has ended.
        for result in results:
            abandon(client, result)


def deliver(client: Client, calls: list[Call], results: list[Decision | Exception]) -> None:
    for call, result in zip(calls, results, strict=True):
        if call.future.done():
            abandon(client, result)
        elif isinstance(result, Decision):
            call.future.set_result(result)
        else:
            call.future.set_exception(result)


def abandon(client: Client, result: Decision | BaseException) -> None:
    """Releases the permits of a cancelled task. A call in a batch has some only if the catalog did not show them."""
    if isinstance(result, Decision):
        client._settle_later(result, used=0)
