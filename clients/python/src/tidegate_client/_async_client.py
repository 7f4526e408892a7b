"""The asynchronous client. Threads make its calls, so an application that blocks its event loop causes no timeouts."""

import asyncio
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Sequence
from concurrent.futures import Future, wait
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from functools import wraps
from ssl import SSLContext
from typing import Any, Concatenate, ParamSpec, TypeVar, Unpack

from ._aio.batches import decide_in_batch
from ._aio.call_pool import estimate_bytes
from ._catalog import lacks_plan, may_await_permit
from ._client import Client
from ._core import Core
from ._errors import TidegateError
from ._requests import Fields, Json, Key, OnFailure, Requests, Used, build_body, format_duration, without_none
from ._results import Decision, Settlement
from ._transport.busy_keys import keys_of
from ._waiting.job import advance

P = ParamSpec("P")
T = TypeVar("T")

UNBATCHED_CALL_BYTES = 4_500
"""The additional memory of a call that is not part of a batch, mostly for its futures."""


def _in_thread(
    method: Callable[Concatenate[Client, P], T],
) -> Callable[Concatenate["AsyncClient", P], Coroutine[Any, Any, T]]:
    """Turn a method of Client into one of AsyncClient, with the same signature and docstring."""

    @wraps(method)
    async def call(self: "AsyncClient", /, *args: P.args, **kwargs: P.kwargs) -> T:
        size = UNBATCHED_CALL_BYTES + estimate_bytes(repr((args, kwargs)))
        future = self._core.call_pool.submit_or_shed(lambda: method(self._sync, *args, **kwargs), size)
        return await asyncio.wrap_future(future)

    return call


class AsyncClient:
    """Like Client, for asyncio. Any event loop may use it. A settlement goes on if its task is cancelled."""

    def __init__(
        self,
        url: str | Sequence[str],
        *,
        token: str | None = None,
        ssl: SSLContext | None = None,
        timeout: float = 0.25,
        on_service_failure: OnFailure | None = None,
        expected_clients: int = 1,
    ) -> None:
        """See Client()."""
        self._sync = Client(
            url,
            token=token,
            ssl=ssl,
            timeout=timeout,
            on_service_failure=on_service_failure,
            expected_clients=expected_clients,
        )

    async def check(
        self, policy: Requests, key: Key | None = None, *, id: str | None = None, **fields: Unpack[Fields]
    ) -> Decision:
        """See Client.check(). Concurrent checks of a policy share a request."""
        return await decide_in_batch(self._core, "check", build_body(policy, key, fields) | without_none(id=id))

    async def peek(self, policy: str, key: Key, **fields: Unpack[Fields]) -> Decision:
        """See Client.peek()."""
        body = build_body(policy, key, fields)
        return await _run_unbatched(self._core, body, lambda: self._core.decide("peek", body))

    usage = _in_thread(Client.usage)
    usage_all = _in_thread(Client.usage_all)
    refund = _in_thread(Client.refund)
    reset = _in_thread(Client.reset)
    block = _in_thread(Client.block)
    unblock = _in_thread(Client.unblock)
    ping = _in_thread(Client.ping)

    async def extend(self, reservation: Decision) -> bool:
        """See Client.extend()."""
        future = self._core.settle_pool.submit_in_order(lambda: self._sync.extend(reservation))
        return await asyncio.wrap_future(future)

    async def settle(self, reservation: Decision, used: Used = None) -> Settlement:
        """See Client.settle()."""
        earlier = reservation._settling.copy()

        def settle() -> Settlement:
            # The end of a block must not overtake the settlement of a task that was cancelled.
            wait(earlier)
            return self._sync.settle(reservation, used)

        future = self._core.settle_pool.submit_in_order(settle)
        reservation._settling.append(future)
        return await asyncio.shield(asyncio.wrap_future(future))

    async def close(self, timeout: float = 5) -> None:  # noqa: ASYNC109 (it goes on after the timeout)
        """See Client.close()."""
        self._core.queues.close()
        await asyncio.to_thread(self._core.close, timeout, asyncio.current_task())

    def reserve(
        self, policy: Requests, key: Key | None = None, *, ttl: float | None = None, **fields: Unpack[Fields]
    ) -> AbstractAsyncContextManager[Decision]:
        """See Client.reserve()."""
        body = build_body(policy, key, fields) | without_none(ttl=format_duration(ttl))
        return self._reserving(lambda: _run_unbatched(self._core, body, lambda: self._core.decide("reserve", body)))

    def schedule(
        self,
        policy: Requests,
        key: Key | None = None,
        *,
        max_wait: float = math.inf,
        ttl: float | None = None,
        **fields: Unpack[Fields],
    ) -> AbstractAsyncContextManager[Decision]:
        """See Client.schedule()."""
        body = build_body(policy, key, fields) | without_none(ttl=format_duration(ttl))
        return self._schedule(body, max_wait)

    @property
    def _core(self) -> Core:
        return self._sync._core

    @asynccontextmanager
    async def _schedule(self, body: Json, max_wait: float) -> AsyncIterator[Decision]:
        with self._core.track_job(asyncio.current_task()) as job:
            async with self._reserving(lambda: _wait_for_turn(self._core, body, max_wait)) as reservation:
                job.reservation = reservation
                yield reservation

    @asynccontextmanager
    async def _reserving(self, reserve: Callable[[], Awaitable[Decision]]) -> AsyncIterator[Decision]:
        """Yield the result of `reserve`, and settle it however the block ends."""
        reservation = await reserve()
        try:
            yield reservation
        except GeneratorExit:
            self._settle_collected(reservation)
            raise
        except BaseException:
            await self.settle(reservation)
            raise
        await self.settle(reservation)

    def _settle_collected(self, reservation: Decision) -> None:
        """Settle for a task that is being garbage collected. Use no pool, because this thread may hold its lock."""
        if reservation._settling:
            reservation._settling[-1].add_done_callback(lambda _: self._core.settle_later(reservation))
        else:
            self._core.settle_later(reservation)


async def guard_request(core: Core, body: Json) -> Decision:
    """Like Core.guard(), for asyncio. A call that may wait for a permit is sent alone, or it would delay its batch."""
    if not may_await_permit(core.remote.catalog, body):
        future = decide_in_batch(core, "guard", body)
        try:
            return await future
        except asyncio.CancelledError:
            if not future.cancelled() and not future.exception():
                core.abandon(future.result())
            raise
        except TidegateError:
            # The response may have brought a catalog without the plan. Core.guard() handles that.
            if not lacks_plan(core.remote.catalog, body):
                raise
    return await _run_unbatched(core, body, lambda: core.guard(body))


async def _wait_for_turn(core: Core, body: Json, max_wait: float) -> Decision:
    """Run the steps of a job in threads, and its pauses in the event loop."""
    loop = asyncio.get_running_loop()
    woken = asyncio.Event()

    def wake() -> None:
        # The loop may have ended.
        with suppress(RuntimeError):
            loop.call_soon_threadsafe(woken.set)

    steps = core.find_turn(body, max_wait, wake=wake, abandon=core.abandon)
    # The first step joins the queue. It runs here, because threads would change the order of the jobs.
    next(steps)

    while True:
        step = await _run_unbatched(core, body, lambda: advance(steps), after_cancel=steps.close)
        if isinstance(step, Decision):
            return step

        timer = loop.call_later(step, woken.set)
        try:
            await woken.wait()
        except BaseException:
            steps.close()
            raise
        finally:
            timer.cancel()
        woken.clear()


async def _run_unbatched(
    core: Core, body: Json, call: Callable[[], T], after_cancel: Callable[[], object] | None = None
) -> T:
    """Run `call` in a thread. If the task is cancelled, abandon the reservation that the call still returns."""

    def clean_up(done: Future[T]) -> None:
        if not done.cancelled() and not done.exception():
            result = done.result()
            if isinstance(result, Decision):
                core.abandon(result)
        if after_cancel:
            after_cancel()

    keys = keys_of(body)
    is_busy = core.busy_keys.enter(keys)
    pool = core.busy_pool if is_busy else core.call_pool
    future = pool.submit_or_shed(call, UNBATCHED_CALL_BYTES + estimate_bytes(repr(body)))
    future.add_done_callback(lambda _: core.busy_keys.leave(keys))

    try:
        return await asyncio.wrap_future(future)
    except asyncio.CancelledError:
        future.add_done_callback(clean_up)
        raise
