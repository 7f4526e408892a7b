"""The synchronous and the asynchronous client."""

import asyncio
import atexit
import os
import re
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from ssl import SSLContext
from typing import get_args

from ._decision import (
    Cost,
    Decision,
    Json,
    OnFailure,
    Outcome,
    TidegateError,
    UnavailableError,
    read_decision,
    validate_cost,
    validate_key,
)
from ._fallback import Fallback
from ._loop import submit
from ._remote import OverloadError, Remote


class BaseClient:
    def __init__(
        self,
        url: str | Sequence[str],
        *,
        token: str | None = None,
        ssl: SSLContext | None = None,
        deadline: float = 0.25,
        on_service_failure: OnFailure | None = None,
        expected_clients: int = 1,
    ) -> None:
        """Connects at the first call. Create one client for the application, before or after a fork."""
        urls = [url] if isinstance(url, str) else list(url)
        if not urls or not all(re.fullmatch(r"https?://[^?#@\s]+", one) for one in urls):
            raise ValueError('url must be an address such as "http://127.0.0.1:8080" without a user, or a list of them')
        if token is not None and not re.fullmatch("[!-~]+", token):
            raise ValueError("token must be printable ASCII without spaces; remove a line break at its end")
        if not 0 < deadline <= 60:
            raise ValueError(f"deadline must be above 0 and at most 60 seconds, got {deadline!r}")
        if on_service_failure not in (None, *get_args(OnFailure)):
            raise ValueError(f"on_service_failure must be one of {get_args(OnFailure)}, got {on_service_failure!r}")
        if expected_clients < 1:
            raise ValueError(f"expected_clients must be at least 1, got {expected_clients!r}")
        self._remote = Remote(urls, token, ssl, deadline)
        self._fallback = Fallback(on_service_failure, expected_clients)
        atexit.register(self.close)

    def close(self) -> None:
        """Closes the connections. The end of the process does that too."""
        atexit.unregister(self.close)
        if os.getpid() in self._remote.pools:
            submit(self._remote.close()).result()

    async def _decide(self, method: str, fields: Json, ttl: float | None = None) -> Decision:
        validate_key(fields["key"])
        validate_cost("cost", fields["cost"])
        request = present(**fields, ttl=None if ttl is None else f"{round(ttl * 1000)}ms")
        try:
            return read_decision(*await self._remote.call(method, request))
        except UnavailableError as error:
            return self._fallback.decide(self._remote.catalog, method, request, isinstance(error, OverloadError))

    async def _settle(
        self, reservation: Decision, used: Cost | None, outcome: Outcome | None, latency: float | None = None
    ) -> bool:
        validate_cost("used", used or 0)
        if not reservation._held:
            return False
        held = reservation._held.pop()
        if callable(held):
            held(used)
            return True
        body = present(**held[1], used=used, outcome=outcome, latencyMs=latency and latency * 1000)
        try:
            _, answer = await self._remote.call("settle", body, held[0])
        except UnavailableError:
            return False
        except TidegateError:
            # The end of the with block can still release the permits.
            reservation._held.append(held)
            raise
        return bool(answer["result"]["settled"])


class Client(BaseClient):
    """Calls a Tidegate service, from any thread. During an outage, the policy's `onStoreFailure` decides."""

    def check(
        self, policy: str, key: str, *, cost: Cost = 1, plan: str | None = None, id: str | None = None
    ) -> Decision:
        """Takes the cost if the request is admitted. A repetition with the same id is charged once."""
        return submit(self._decide("check", dict(policy=policy, key=key, cost=cost, plan=plan, id=id))).result()

    @contextmanager
    def reserve(
        self, policy: str, key: str, *, cost: Cost = 1, plan: str | None = None, ttl: float | None = None
    ) -> Iterator[Decision]:
        """Takes an estimate and permits, if it is admitted. The end of the block settles it, unless you have."""
        reservation = submit(self._decide("reserve", dict(policy=policy, key=key, cost=cost, plan=plan), ttl)).result()
        try:
            yield reservation
        except BaseException as error:
            self.settle(reservation, outcome=outcome_of(error))
            raise
        self.settle(reservation)

    def settle(
        self,
        reservation: Decision,
        used: Cost | None = None,
        *,
        outcome: Outcome | None = None,
        latency: float | None = None,
    ) -> bool:
        """Replaces the estimate by `used`, and releases the permits. False if nothing was held, or in an outage.

        `outcome` and `latency` are for an adaptive limit. The default latency is the time since the reservation.
        """
        return submit(self._settle(reservation, used, outcome, latency)).result()

    def ping(self) -> None:
        """Raises TidegateError unless an address answers."""
        submit(self._remote.send([])).result()


class AsyncClient(BaseClient):
    """Like Client, for asyncio."""

    async def check(
        self, policy: str, key: str, *, cost: Cost = 1, plan: str | None = None, id: str | None = None
    ) -> Decision:
        """See Client.check()."""
        fields = dict(policy=policy, key=key, cost=cost, plan=plan, id=id)
        return await asyncio.wrap_future(submit(self._decide("check", fields)))

    @asynccontextmanager
    async def reserve(
        self, policy: str, key: str, *, cost: Cost = 1, plan: str | None = None, ttl: float | None = None
    ) -> AsyncIterator[Decision]:
        """See Client.reserve()."""
        reservation = await self._hold("reserve", dict(policy=policy, key=key, cost=cost, plan=plan), ttl)
        try:
            yield reservation
        except BaseException as error:
            await self.settle(reservation, outcome=outcome_of(error))
            raise
        await self.settle(reservation)

    async def settle(
        self,
        reservation: Decision,
        used: Cost | None = None,
        *,
        outcome: Outcome | None = None,
        latency: float | None = None,
    ) -> bool:
        """See Client.settle(). It goes on if the task is cancelled."""
        return await asyncio.shield(asyncio.wrap_future(submit(self._settle(reservation, used, outcome, latency))))

    async def ping(self) -> None:
        """See Client.ping()."""
        await asyncio.wrap_future(submit(self._remote.send([])))

    async def _hold(self, method: str, fields: Json, ttl: float | None = None) -> Decision:
        future = submit(self._decide(method, fields, ttl))
        try:
            return await asyncio.shield(asyncio.wrap_future(future))
        except asyncio.CancelledError:
            # The caller never receives this reservation, so it cannot settle it.
            future.add_done_callback(lambda done: done.exception() or submit(self._settle(done.result(), 0, "other")))
            raise


def present(**fields: object) -> Json:
    return {name: value for name, value in fields.items() if value is not None}


def outcome_of(end: BaseException | int) -> Outcome:
    """Tells an adaptive limit how work has ended: by an error, or by an HTTP status."""
    if isinstance(end, TimeoutError) or getattr(end, "status_code", end) in (429, 503, 504):
        return "overload"
    return "success" if isinstance(end, int) and end < 400 else "other"
