"""The asynchronous client. Threads make its calls, so an application that blocks its event loop causes no timeouts."""

import asyncio
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Sequence
from concurrent.futures import Future, wait
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from functools import wraps
from ssl import SSLContext
from typing import Any, Concatenate, ParamSpec, TypeVar, Unpack

from ._batches import abandon, decide_in_batch
from ._busy_keys import name_of
from ._callers import bytes_of
from ._client import Client, Requests, advance, duration
from ._decision import Cost, Decision, Fields, Json, Key, OnFailure, Settlement, TidegateError, build_body, present

P = ParamSpec("P")
T = TypeVar("T")


FUTURES_BYTES = 4_500
"""The memory that a call needs in addition if it goes alone."""


async def hold(client: Client, body: Json, take: Callable[[], T], cancelled: Callable[[], object] = lambda: None) -> T:
    """Makes a call that may return a reservation. If the task is cancelled, it cannot settle that, so this does."""

    def undo(done: Future[T]) -> None:
        if not done.cancelled() and not done.exception() and isinstance(result := done.result(), Decision):
            client._settle_later(result, used=0)
        cancelled()

    own, name = client._own, name_of(body)
    threads = own.busy_callers if own.busy_keys.enter(name) else own.callers
    future = threads.enqueue(take, FUTURES_BYTES + bytes_of(repr(body)))
    future.add_done_callback(lambda _: own.busy_keys.leave(name))
    try:
        return await asyncio.wrap_future(future)
    except asyncio.CancelledError:
        future.add_done_callback(undo)
        raise


async def guard_request(client: Client, body: Json) -> Decision:
    """See Client._guard(). A call that may wait for a permit goes alone, because it would hold up its batch."""
    if not client._may_await_permit(body):
        future = decide_in_batch(client, "guard", body)
        try:
            return await future
        except asyncio.CancelledError:
            if not future.cancelled():
                abandon(client, future.exception() or future.result())
            raise
        except TidegateError:
            # The answer may have brought a catalog without the plan.
            if not client._lacks_plan(body):
                raise
    return await hold(client, body, lambda: client._guard(body))


def awaitable(
    method: Callable[Concatenate[Client, P], T], is_urgent: bool = False
) -> Callable[Concatenate["AsyncClient", P], Coroutine[Any, Any, T]]:
    @wraps(method)
    async def call(self: "AsyncClient", /, *args: P.args, **kwargs: P.kwargs) -> T:
        threads = self._sync._own.settlers if is_urgent else self._sync._own.callers
        size = 0 if is_urgent else FUTURES_BYTES + bytes_of(repr((args, kwargs)))
        return await asyncio.wrap_future(threads.enqueue(lambda: method(self._sync, *args, **kwargs), size))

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
        return await decide_in_batch(self._sync, "check", build_body(policy, key, fields) | present(id=id))

    async def peek(self, policy: str, key: Key, **fields: Unpack[Fields]) -> Decision:
        """See Client.peek()."""
        body = build_body(policy, key, fields)
        return await hold(self._sync, body, lambda: self._sync._decide("peek", body))

    extend = awaitable(Client.extend, is_urgent=True)
    usage = awaitable(Client.usage)
    usage_all = awaitable(Client.usage_all)
    refund = awaitable(Client.refund)
    reset = awaitable(Client.reset)
    block = awaitable(Client.block)
    unblock = awaitable(Client.unblock)
    ping = awaitable(Client.ping)

    async def settle(self, reservation: Decision, used: Cost | list[Cost | None] | None = None) -> Settlement:
        """See Client.settle()."""
        earlier = reservation._settling.copy()

        def settle() -> Settlement:
            # The end of a block must not overtake the settlement of a task that was cancelled.
            wait(earlier)
            return self._sync.settle(reservation, used)

        reservation._settling.append(future := self._sync._own.settlers.enqueue(settle))
        return await asyncio.shield(asyncio.wrap_future(future))

    async def close(self, timeout: float = 5) -> None:  # noqa: ASYNC109 (it goes on after the timeout)
        """See Client.close()."""
        self._sync._own.queues.close()
        await asyncio.to_thread(self._sync._close, timeout, asyncio.current_task())

    def reserve(
        self, policy: Requests, key: Key | None = None, *, ttl: float | None = None, **fields: Unpack[Fields]
    ) -> AbstractAsyncContextManager[Decision]:
        """See Client.reserve()."""
        body = build_body(policy, key, fields) | present(ttl=duration(ttl))
        return self._holding(lambda: hold(self._sync, body, lambda: self._sync._decide("reserve", body)))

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
        body = build_body(policy, key, fields) | present(ttl=duration(ttl))

        async def find_turn() -> Decision:
            woken, loop = asyncio.Event(), asyncio.get_running_loop()

            def wake() -> None:
                # The loop may have ended.
                with suppress(RuntimeError):
                    loop.call_soon_threadsafe(woken.set)

            steps = self._sync._find_turn(
                body, max_wait, wake=wake, abandon=lambda turn: self._sync._settle_later(turn, used=0)
            )
            # The first step joins the queue. It runs here, because threads would change the order.
            next(steps)
            while not isinstance(step := await hold(self._sync, body, lambda: advance(steps), steps.close), Decision):
                timer = loop.call_later(step, woken.set)
                try:
                    await woken.wait()
                except BaseException:
                    steps.close()
                    raise
                finally:
                    timer.cancel()
                woken.clear()
            return step

        @asynccontextmanager
        async def run() -> AsyncIterator[Decision]:
            with self._sync._open_job(asyncio.current_task()) as job:
                async with self._holding(find_turn) as job.turn:
                    yield job.turn

        return run()

    @asynccontextmanager
    async def _holding(self, take: Callable[[], Awaitable[Decision]]) -> AsyncIterator[Decision]:
        reservation = await take()
        try:
            yield reservation
        except GeneratorExit:
            # The garbage collector may end a task while this thread has the lock of the executors, so use none.
            def release(_: object = None) -> None:
                self._sync._settle_later(reservation)

            if reservation._settling:
                reservation._settling[-1].add_done_callback(release)
            else:
                release()
            raise
        except BaseException:
            await self.settle(reservation)
            raise
        await self.settle(reservation)
