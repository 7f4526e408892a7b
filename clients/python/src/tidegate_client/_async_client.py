"""The asynchronous client. Threads make its calls, so an application that blocks its event loop causes no timeouts."""

import asyncio
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from functools import partial
from ssl import SSLContext
from typing import Unpack

from ._aio.async_core import AsyncCore
from ._client import Client, runtime_of
from ._core import Core
from ._requests import (
    CheckRequest,
    Choice,
    Fields,
    Json,
    Key,
    OnFailure,
    Requests,
    Used,
    build_body,
    format_duration,
    without_none,
)
from ._results import Decision, Settlement, Usage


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
        self._runtime = runtime_of(self._sync)

    async def check(
        self, policy: Requests, key: Key | None = None, *, id: str | None = None, **fields: Unpack[Fields]
    ) -> Decision:
        """See Client.check(). Concurrent checks of a policy share a request."""
        return await self._async_core.check(build_body(policy, key, fields) | without_none(id=id))

    async def peek(self, policy: str, key: Key, **fields: Unpack[Fields]) -> Decision:
        """See Client.peek()."""
        return await self._async_core.decide("peek", build_body(policy, key, fields))

    def reserve(
        self, policy: Requests, key: Key | None = None, *, ttl: float | None = None, **fields: Unpack[Fields]
    ) -> AbstractAsyncContextManager[Decision]:
        """See Client.reserve(). Concurrent reservations of a policy share a request, and so do their settlements."""
        body = build_body(policy, key, fields) | without_none(ttl=format_duration(ttl))
        # The core is looked up on entry, because a decorator may be built before a fork.
        return self._reserving(lambda: self._async_core.decide("reserve", body))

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

    async def settle(self, reservation: Decision, used: Used = None) -> Settlement:
        """See Client.settle()."""
        return await self._async_core.settler.settle(reservation, used)

    async def extend(self, reservation: Decision) -> bool:
        """See Client.extend()."""
        return await self._async_core.extend(reservation)

    async def usage(self, policy: str, key: Key, **choice: Unpack[Choice]) -> Usage:
        """See Client.usage()."""
        return await self._async_core.to_thread(self._sync.usage, policy, key, **choice)

    async def usage_all(self, requests: Sequence[CheckRequest]) -> list[Usage]:
        """See Client.usage_all()."""
        return await self._async_core.to_thread(self._sync.usage_all, requests)

    async def refund(self, policy: str, key: Key, *, id: str | None = None, **fields: Unpack[Fields]) -> Decision:
        """See Client.refund()."""
        return await self._async_core.to_thread(self._sync.refund, policy, key, id=id, **fields)

    async def reset(
        self, policy: str, key: Key, *, limit: str | None = None, previous: bool = False, **choice: Unpack[Choice]
    ) -> None:
        """See Client.reset()."""
        await self._async_core.to_thread(self._sync.reset, policy, key, limit=limit, previous=previous, **choice)

    async def block(self, policy: str, key: Key, seconds: float | str, **choice: Unpack[Choice]) -> None:
        """See Client.block()."""
        await self._async_core.to_thread(self._sync.block, policy, key, seconds, **choice)

    async def unblock(self, policy: str, key: Key, **choice: Unpack[Choice]) -> None:
        """See Client.unblock()."""
        await self._async_core.to_thread(self._sync.unblock, policy, key, **choice)

    async def ping(self) -> None:
        """See Client.ping()."""
        await self._async_core.to_thread(self._sync.ping)

    async def close(self, timeout: float = 5) -> None:  # noqa: ASYNC109 (the timeout does not cancel it)
        """See Client.close()."""
        await self._async_core.close(timeout)

    @property
    def _core(self) -> Core:
        return self._runtime.core

    @property
    def _async_core(self) -> AsyncCore:
        return self._runtime.async_core

    @asynccontextmanager
    async def _schedule(self, body: Json, max_wait: float) -> AsyncIterator[Decision]:
        with self._core.open_jobs.track(owner=asyncio.current_task()) as job:
            async with self._reserving(partial(self._async_core.wait_for_turn, body, max_wait)) as reservation:
                job.reservation = reservation
                yield reservation

    @asynccontextmanager
    async def _reserving(self, reserve: Callable[[], Awaitable[Decision]]) -> AsyncIterator[Decision]:
        """Yield the result of `reserve`, and settle it however the block ends."""
        reservation = await reserve()
        try:
            yield reservation
        except GeneratorExit:
            # The task is being garbage collected, so it cannot await anything.
            self._async_core.settler.settle_later(reservation)
            raise
        except BaseException:
            await self.settle(reservation)
            raise
        await self.settle(reservation)


def sync_client_of(client: AsyncClient) -> Client:
    """Return the Client with which an AsyncClient shares its state. This is for the middlewares of this package."""
    return client._sync
