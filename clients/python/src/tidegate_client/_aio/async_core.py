"""The operations of Core, for asyncio tasks. Each runs the blocking code in a thread.

A thread cannot be interrupted. So if a task is cancelled during a call, the call goes on, and may return a reservation
that nobody will use. Such a reservation is abandoned: its cost and its permits are returned.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from typing import Any

from .._catalog import find_limits, has_permits, lacks_plan
from .._core import Core, with_new_id
from .._errors import TidegateError
from .._requests import Json, requests_in
from .._results import Decision
from .._transport.hot_keys import keys_of
from .._waiting.job import Steps, advance
from .batches import Batcher
from .call_pool import CallPools, estimate_unbatched_bytes
from .decision_call import DecisionCall, FirstTry, NoFreePermitError
from .settler import Settler


class AsyncCore:
    """Serves the tasks of any event loop in one process. It starts threads only when it is used."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._pools = CallPools()
        self._batcher = Batcher(core.remote, self._pools)
        self.settler = Settler(core, self._batcher)

    def check(self, body: Json) -> asyncio.Future[Decision]:
        """Make a check, in one HTTP request with the concurrent checks of its policy."""
        call = DecisionCall(self._core, "check", body)
        if (repeated := self._core.repeat(body)) is None:
            return self._batcher.add(call)
        call.future.set_result(repeated)
        return call.future

    async def decide(self, method: str, body: Json) -> Decision:
        """Like check(), for any method of Core.decide()."""
        if method == "reserve":
            body = with_new_id(body)
        return await self._decide_in_batch(DecisionCall(self._core, method, body))

    async def guard(self, body: Json) -> Decision:
        """See Core.guard().

        A call that waits for a permit would delay its batch, but most find one free. So a first try reserves without
        waiting, and only a request that lacks a permit calls again, alone.
        """
        limits = find_limits(self._core.remote.catalog, body)
        if limits is not None:
            needs_permit = any(map(has_permits, limits))
            call = FirstTry(self._core, body) if needs_permit else DecisionCall(self._core, "guard", body)
            try:
                return await self._decide_in_batch(call)
            except NoFreePermitError:
                pass
            except TidegateError:
                # The response may have brought a catalog without the plan. Core.guard() handles that.
                if not lacks_plan(self._core.remote.catalog, body):
                    raise
        return await self._result_or_abandon(self._submit(body, partial(self._core.guard, body)))

    async def extend(self, reservation: Decision) -> bool:
        """See Core.extend()."""
        return await asyncio.wrap_future(self._pools.for_holds.submit_in_order(partial(self._core.extend, reservation)))

    async def wait_for_turn(self, body: Json, max_wait: float) -> Decision:
        """Wait until a job of schedule() is allowed or gives up. Its steps run in threads, and its pauses here."""
        pause = _Pause()
        steps = self._core.find_turn(body, max_wait, wake=pause.interrupt, abandon=self._core.abandon)
        # The first step joins the queue. It runs here, because threads would change the order of the jobs.
        step = advance(steps)

        while not isinstance(step, Decision):
            try:
                if step > 0:
                    await pause.sleep(step)
            except BaseException:
                steps.close()
                raise
            step = await self._run_step(body, steps)
        return step

    async def to_thread[**P, T](self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Like asyncio.to_thread(), for a function that calls the service and reserves nothing."""
        size = estimate_unbatched_bytes((args, kwargs))
        # Such calls are not counted by key, so they never go to the pool for hot keys.
        future = self._pools.normal.submit_or_shed(partial(function, *args, **kwargs), size)
        return await asyncio.wrap_future(future)

    async def close(self, timeout: float) -> None:  # noqa: ASYNC109 (the timeout does not cancel it)
        """See Core.close()."""
        # No further job may start while this waits for a thread.
        self._core.queues.close()
        await asyncio.to_thread(self._close, timeout, caller=asyncio.current_task())

    def _close(self, timeout: float, caller: object) -> None:
        deadline = time.monotonic() + timeout
        self.settler.wait(timeout)
        self._core.close(deadline - time.monotonic(), caller)

    def _decide_in_batch(self, call: DecisionCall) -> Awaitable[Decision]:
        return self._result_or_abandon(self._batcher.add(call))

    async def _run_step(self, body: Json, steps: Steps) -> float | Decision:
        """Run the next step of a job in a thread. Return the pause after it, or the final decision."""
        future = self._submit(body, partial(advance, steps))
        try:
            return await self._result_or_abandon(future)
        except asyncio.CancelledError:
            # Closing the steps takes the job out of its queue. That is impossible while a thread runs them.
            future.add_done_callback(lambda _: steps.close())
            raise

    def _submit[T](self, body: Json, call: Callable[[], T]) -> Future[T]:
        """Start `call` in the pool for the keys of `body`."""
        keys = keys_of(requests_in(body))
        is_hot = self._pools.enter(keys)
        return self._pools.submit(call, estimate_unbatched_bytes(body), [keys], is_hot=is_hot)

    async def _result_or_abandon[T](self, future: Future[T] | asyncio.Future[T]) -> T:
        """Await a call. If the task is cancelled, abandon the reservation that the call returns, now or later."""
        try:
            return await asyncio.wrap_future(future)
        except asyncio.CancelledError:
            # The future of a batched call is always done here, because it is cancelled with its task. A callback on it
            # would run only in the next tick. The future of a thread may still be running.
            if future.done():
                self._abandon_result(future)
            else:
                future.add_done_callback(self._abandon_result)
            raise

    def _abandon_result(self, future: Future[Any] | asyncio.Future[Any]) -> None:
        if future.cancelled() or future.exception():
            return
        result = future.result()
        if isinstance(result, Decision):
            self._core.abandon(result)


class _Pause:
    """Lets a task sleep until its time is up, or until any thread interrupts it."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._ended = asyncio.Event()

    async def sleep(self, seconds: float) -> None:
        timer = self._loop.call_later(seconds, self._ended.set)
        try:
            await self._ended.wait()
        finally:
            timer.cancel()
        self._ended.clear()

    def interrupt(self) -> None:
        """End the current sleep, or else the next one."""
        # The loop may have ended.
        with suppress(RuntimeError):
            self._loop.call_soon_threadsafe(self._ended.set)
