"""Middleware for Starlette, FastAPI and other ASGI applications."""

import asyncio
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any, Unpack

from ._async_client import AsyncClient, guard_request
from ._middleware.address import Origin
from ._middleware.denial import build_denial
from ._middleware.guard import Guard, Options, validate_client
from ._results import Decision

__all__ = ["RateLimitMiddleware"]

Scope = MutableMapping[str, Any]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
App = Callable[[Scope, Receive, Send], Awaitable[None]]


class RateLimitMiddleware:
    """Limits HTTP requests. The decision is in scope["state"]["rate_limit"].

    It runs before FastAPI's dependencies. To count by a user whom they authenticate, use tidegate_client.fastapi.
    """

    def __init__(self, app: App, *, client: AsyncClient, **options: Unpack[Options[Scope]]) -> None:
        validate_client(client, AsyncClient)
        self._app = app
        self._client = client
        self._guard = Guard(client._sync, **options)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        call = await self._guard.build_call_async(scope, origin_of(scope)) if scope["type"] == "http" else None
        if call is None:
            await self._app(scope, receive, send)
            return

        self._guard.record_call(call, scope)
        decision = await guard_request(self._client._core, call)
        self._guard.warn_if_proxy_denied(decision)
        scope.setdefault("state", {})["rate_limit"] = decision
        if not decision.allowed:
            await _send_denial(scope, send, decision)
            return

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                message = {**message, "headers": [*message.get("headers", ()), *_encode_headers(decision.headers)]}
            await send(message)

        try:
            await asyncio.sleep(decision.delay)
            await self._app(scope, receive, send_with_headers)
        finally:
            if decision._holds:
                await self._client.settle(decision)


def origin_of(scope: Scope) -> Origin:
    """Return the peer and the X-Forwarded-For header of a request."""
    peer = scope["client"][0] if scope.get("client") else ""
    forwarded_for = b",".join(value for name, value in scope["headers"] if name == b"x-forwarded-for")
    return Origin(peer, forwarded_for.decode("latin-1"))


async def _send_denial(scope: Scope, send: Send, decision: Decision) -> None:
    accept = dict(scope["headers"]).get(b"accept", b"").decode("latin-1")
    denial = build_denial(decision, accept)
    await send({"type": "http.response.start", "status": denial.status, "headers": _encode_headers(denial.headers)})
    await send({"type": "http.response.body", "body": denial.body})


def _encode_headers(headers: dict[str, str]) -> list[tuple[bytes, bytes]]:
    return [(name.lower().encode(), value.encode()) for name, value in headers.items()]
