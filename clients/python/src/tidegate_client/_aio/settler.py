"""Settles reservations for asyncio tasks. Concurrent settlements share a batch, and go on if a task is cancelled."""

import asyncio
from concurrent.futures import Future, wait

from .._core import Core
from .._errors import TidegateError
from .._requests import Json, Used, without_none
from .._reservations.hold_slot import HoldSlot, slot_of
from .._reservations.service_hold import ServiceHold
from .._results import Decision, Settlement
from .._transport.protocol import encode_call
from .._transport.remote import Receive
from .batches import BatchedCall, Batcher


class Settler:
    """Runs the settlements of a reservation one after another.

    If a task is cancelled during settle(), that call goes on, and the end of the task's `with` block settles again.
    The second call must wait for the first, because it has to release the permits if the service rejects the first.
    """

    def __init__(self, core: Core, batcher: Batcher) -> None:
        self._core = core
        self._batcher = batcher
        self._in_flight: set[Future[None]] = set()

    async def settle(self, reservation: Decision, used: Used) -> Settlement:
        """See Core.settle()."""
        slot = slot_of(reservation)
        while earlier := slot.async_settlement:
            try:
                await asyncio.shield(asyncio.wrap_future(earlier))
            except BaseException:
                self.settle_later(reservation, used)
                raise

        hold = self._core.begin_settlement(slot, used)
        if isinstance(hold, Settlement):
            return hold
        try:
            call = _SettlementCall(self._core, slot, hold, without_none(used=used))
        except TidegateError:
            self._core.reopen(slot, hold)
            raise

        slot.async_settlement = call.ended
        self._in_flight.add(call.ended)
        call.ended.add_done_callback(self._in_flight.discard)
        return await self._batcher.add(call)

    def settle_later(self, reservation: Decision, used: Used = None) -> None:
        """See Core.settle_later(). The garbage collector may call this while its thread holds the lock of a pool."""
        if earlier := slot_of(reservation).async_settlement:
            earlier.add_done_callback(lambda _: self._core.settle_later(reservation, used))
        else:
            self._core.settle_later(reservation, used)

    def wait(self, timeout: float) -> None:
        """Block until the settlements in flight have ended."""
        self._batcher.flush_stopped_loops()
        wait(self._in_flight.copy(), timeout)


class _SettlementCall(BatchedCall[Settlement]):
    def __init__(self, core: Core, slot: HoldSlot, hold: ServiceHold, fields: Json) -> None:
        super().__init__("settle", hold.body["requests"], encode_call("settle", hold.body | fields), hold.url)
        # Unlike `future`, this is not cancelled with the task, and any thread may wait for it.
        self.ended: Future[None] = Future()
        self._core = core
        self._slot = slot
        self._hold = hold
        self._fields = fields

    def is_wanted(self) -> bool:
        return True

    def finish(self, receive: Receive) -> Settlement:
        try:
            return self._core.finish_settlement(self._slot, self._hold, self._fields, receive)
        finally:
            self._slot.async_settlement = None
            self.ended.set_result(None)

    def abandon(self, result: Settlement) -> None:
        """Do nothing, because a settlement holds nothing."""
