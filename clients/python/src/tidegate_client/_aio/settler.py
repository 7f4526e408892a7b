"""Settles and extends reservations for asyncio tasks."""

import asyncio
from concurrent.futures import Future, wait
from functools import partial

from .._core import Core
from .._requests import Used
from .._reservations.hold_slot import slot_of
from .._results import Decision, Settlement
from .call_pool import CallPool


class Settler:
    """Runs the settlements of a reservation in the order in which they were started.

    If a task is cancelled during settle(), that call goes on, and the end of the task's `with` block settles again.
    The second call must not overtake the first, which has the actual cost.
    """

    def __init__(self, core: Core) -> None:
        self._core = core
        # A separate pool, so that a flood of other calls cannot keep permits from returning.
        self._pool = CallPool()

    async def settle(self, reservation: Decision, used: Used) -> Settlement:
        """See Core.settle()."""
        settlements = slot_of(reservation).async_settlements
        future = self._pool.submit_in_order(partial(self._settle_after, settlements.copy(), reservation, used))
        settlements.append(future)
        return await asyncio.shield(asyncio.wrap_future(future))

    def settle_later(self, reservation: Decision) -> None:
        """See Core.settle_later(). The garbage collector may call this while its thread holds the lock of the pool."""
        if settlements := slot_of(reservation).async_settlements:
            settlements[-1].add_done_callback(lambda _: self._core.settle_later(reservation))
        else:
            self._core.settle_later(reservation)

    async def extend(self, reservation: Decision) -> bool:
        """See Core.extend()."""
        return await asyncio.wrap_future(self._pool.submit_in_order(partial(self._core.extend, reservation)))

    def _settle_after(self, earlier: list[Future[Settlement]], reservation: Decision, used: Used) -> Settlement:
        wait(earlier)
        return self._core.settle(reservation, used)
