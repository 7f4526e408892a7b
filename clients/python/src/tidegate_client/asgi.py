"""Middleware for Starlette, FastAPI and other ASGI applications."""

import asyncio
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any, Unpack

from ._async_client import AsyncClient, guard_request
from ._guard import Guard, Options, build_denial, validate_client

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
        self._app, self._client, self._guard = app, client, Guard(client._sync, **options)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http" or not (call := await self._guard.async_body(scope, *addresses_of(scope))):
            return await self._app(scope, receive, send)
        self._guard.record_count(call, scope)
        decision = self._guard.watch(await guard_request(self._client._sync, call))
        scope.setdefault("state", {})["rate_limit"] = decision
        if not decision.allowed:
            status, headers, body = build_denial(decision, dict(scope["headers"]).get(b"accept", b"").decode("latin-1"))
            await send({"type": "http.response.start", "status": status, "headers": encoded(headers)})
            return await send({"type": "http.response.body", "body": body})

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                message = {**message, "headers": [*message.get("headers", ()), *encoded(decision.headers)]}
            await send(message)

        try:
            await asyncio.sleep(decision.delay)
            await self._app(scope, receive, send_with_headers)
        finally:
            if decision._held:
                await self._client.settle(decision)


def addresses_of(scope: Scope) -> tuple[str, str]:
    """Returns the peer, and X-Forwarded-For."""
    forwarded_for = b",".join(value for name, value in scope["headers"] if name == b"x-forwarded-for")
    return (scope.get("client") or [""])[0], forwarded_for.decode("latin-1")


def encoded(headers: dict[str, str]) -> list[tuple[bytes, bytes]]:
    return [(name.lower().encode(), value.encode()) for name, value in headers.items()]
