"""Middleware for Starlette, FastAPI and other ASGI applications."""

import asyncio
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any, Unpack

from ._async_client import AsyncClient, sync_client_of
from ._middleware.denial import build_denial
from ._middleware.guard import Guard, validate_client
from ._middleware.options import Options
from ._middleware.origin import Origin
from ._middleware.shared_caches import headers_to_add
from ._reservations.hold_slot import has_hold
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
        self._guard = Guard(sync_client_of(client), **options)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        call = None
        if scope["type"] == "http":
            call = await self._guard.build_call_async(scope, Origin.from_scope(scope))
        if call is None:
            await self._app(scope, receive, send)
            return

        decision = await self._guard.decide_async(call, scope)
        scope.setdefault("state", {})["rate_limit"] = decision
        if not decision.allowed:
            await _send_denial(scope, send, decision)
            return

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = list(message.get("headers", ()))
                decoded = ((name.decode("latin-1"), value.decode("latin-1")) for name, value in headers)
                message = {**message, "headers": [*headers, *_encode_headers(headers_to_add(decision, decoded))]}
            await send(message)

        try:
            await asyncio.sleep(decision.delay)
            await self._app(scope, receive, send_with_headers)
        finally:
            if has_hold(decision):
                await self._client.settle(decision)


async def _send_denial(scope: Scope, send: Send, decision: Decision) -> None:
    accept = dict(scope["headers"]).get(b"accept", b"").decode("latin-1")
    denial = build_denial(decision, accept)
    await send({"type": "http.response.start", "status": denial.status, "headers": _encode_headers(denial.headers)})
    await send({"type": "http.response.body", "body": denial.body})


def _encode_headers(headers: dict[str, str]) -> list[tuple[bytes, bytes]]:
    return [(name.lower().encode(), value.encode()) for name, value in headers.items()]
