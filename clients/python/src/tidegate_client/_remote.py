"""Sends a call to the first address that is available. All of it runs on one event loop, so it needs no locks."""

import asyncio
import json
import logging
import os
from contextlib import nullcontext
from dataclasses import dataclass
from ssl import SSLContext
from time import monotonic

import aiohttp

from ._decision import Json, TidegateError, UnavailableError
from ._loop import Selector

MAX_IN_FLIGHT = 64
MAX_BYTES = 500_000
MAX_FAILURES = 5
UNAVAILABLE = (
    "The Tidegate service at %s is unavailable (%s). Unless another address answers, limits are not enforced as "
    "configured. Check that the service runs, and the url, token and deadline of the client."
)
REJECTED = (
    "The Tidegate service at %s rejects the client (%s). Unless another address answers, every call fails. Check the "
    "token or the certificate of the client."
)

log = logging.getLogger("tidegate_client")


class OverloadError(UnavailableError):
    """The call has found no turn in time. It is denied, so that no flood switches a limit off."""


class RefusedError(Exception):
    """The address has rejected the credentials, so it has not carried out the call."""


@dataclass
class Address:
    """One address behind its circuit breaker."""

    url: str
    is_new: bool = True
    failures: int = 0
    probe_at: float = 0
    reason: str = ""

    def admit(self) -> bool:
        if self.failures < MAX_FAILURES:
            return True
        if monotonic() < self.probe_at:
            return False
        self.probe_at = monotonic() + 1
        return True

    def succeeded(self) -> None:
        if self.failures >= MAX_FAILURES:
            log.info("The Tidegate service at %s answers again.", self.url)
        self.is_new, self.failures = False, 0

    def failed(self, reason: str, is_mistake: bool) -> None:
        self.failures += MAX_FAILURES if self.is_new else 1
        self.is_new, self.reason = False, reason
        if self.failures == MAX_FAILURES:
            self.probe_at = monotonic() + 1
            log.warning(REJECTED if is_mistake else UNAVAILABLE, self.url, reason)


class Remote:
    def __init__(self, urls: list[str], token: str | None, ssl: SSLContext | None, deadline: float) -> None:
        self.catalog: Json | None = None
        # By process id: a child must not use the connections of its parent.
        self.pools: dict[int, tuple[aiohttp.ClientSession, asyncio.Semaphore]] = {}
        self._addresses = [Address(url.rstrip("/")) for url in urls]
        self._headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {token}"} if token else {})
        self._ssl = ssl
        self._deadline = deadline
        self._answered_at = self._failed_at = 0.0
        self._rejection = ""

    async def call(self, method: str, body: Json, first: str = "") -> tuple[str, Json]:
        """Returns the address that answered, and its answer."""
        url, (answer,) = await self.send([{"method": method, "body": body}], first)
        if problem := answer.get("problem"):
            raise (UnavailableError if problem["status"] >= 500 else TidegateError)(problem["detail"])
        return url, answer

    async def send(self, calls: list[Json], first: str = "") -> tuple[str, list[Json]]:
        """`first` is for a settlement: the address that granted the reservation."""
        started, idle = monotonic(), Selector.idle
        version = self.catalog["version"] if self.catalog else ""
        data = json.dumps(
            {"ready": True, "deadlineMs": round(self._deadline * 1000), "catalogVersion": version, "calls": calls}
        )
        if len(data) > MAX_BYTES:
            raise TidegateError(f"a call must have at most {MAX_BYTES} bytes in JSON, got {len(data)}")
        if os.getpid() not in self.pools:
            self.pools[os.getpid()] = aiohttp.ClientSession(headers=self._headers), asyncio.Semaphore(MAX_IN_FLIGHT)
        session, turns = self.pools[os.getpid()]
        has_waited = turns.locked()

        def shed_if_overloaded(has_failed: bool) -> None:
            """A late call shows no outage if others were answered while it waited, or if this process was too busy."""
            is_busy = Selector.idle - idle < (monotonic() - started) / 4
            if is_busy or (has_waited and self._answered_at > started) or not has_failed:
                raise OverloadError("the client has more calls than it can make in time")

        # The wait needs no timeout: the calls ahead end by their own deadlines. A settlement does not wait, because a
        # flood would then keep permits from returning.
        async with nullcontext() if first else turns:
            for address in sorted(self._addresses, key=lambda one: one.url != first):
                if not address.admit():
                    continue
                deadline = max(self._deadline, 1 if address.is_new else 0)
                if (left := started + deadline - monotonic()) < deadline / 2:
                    # The call has lost its time in this process, unless a call has failed meanwhile.
                    shed_if_overloaded(has_failed=self._failed_at > started)
                if left <= 0:
                    break
                try:
                    async with asyncio.timeout(left):
                        answers = await self._post(session, address.url, data, len(calls))
                except (RefusedError, aiohttp.ClientError, OSError, ValueError) as error:
                    if isinstance(error, TimeoutError):
                        shed_if_overloaded(has_failed=True)
                    self._failed_at = monotonic()
                    if is_mistake := isinstance(error, RefusedError) and self.catalog is None:
                        self._rejection = REJECTED % (address.url, error)
                    address.failed(str(error) or "no answer within the deadline", is_mistake)
                    if calls and not isinstance(error, RefusedError | aiohttp.ClientConnectorError):
                        break
                else:
                    address.succeeded()
                    self._answered_at = monotonic()
                    return address.url, answers
        # Without policies, the fallback would admit everybody for ever.
        if self._rejection and self.catalog is None:
            raise TidegateError(self._rejection)
        reasons = "; ".join(f"{one.url}: {one.reason}" for one in self._addresses if one.failures)
        raise UnavailableError(f"the service is unavailable ({reasons})")

    async def close(self) -> None:
        if pool := self.pools.pop(os.getpid(), None):
            await pool[0].close()

    async def _post(self, session: aiohttp.ClientSession, url: str, data: str, count: int) -> list[Json]:
        async with session.post(f"{url}/v1/batch", data=data, ssl=self._ssl or True, allow_redirects=False) as response:
            text = await response.read()
        reply = json.loads(text) if text.startswith(b"{") else {}
        if response.status == 200 and isinstance(answers := reply.get("answers"), list) and len(answers) == count:
            self.catalog = reply.get("catalog", self.catalog)
            return answers
        message = f"HTTP {response.status}: {reply.get('detail', 'the response is not from Tidegate')}"
        raise (RefusedError if response.status == 401 else ValueError)(message)
