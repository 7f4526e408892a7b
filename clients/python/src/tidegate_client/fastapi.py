"""A dependency that limits single routes of FastAPI."""

import asyncio
from collections.abc import AsyncIterator, Callable
from typing import Unpack

from fastapi import HTTPException, Request, Response
from fastapi.requests import HTTPConnection

from ._async_client import AsyncClient, guard_request
from ._decision import Decision
from ._guard import Guard, Options, build_denial, validate_client
from .asgi import addresses_of

__all__ = ["DeniedError", "rate_limit", "send_denial"]


class DeniedError(HTTPException):
    """A denial. Without the handler `send_denial`, its body is FastAPI's {"detail": ...}."""

    def __init__(self, decision: Decision) -> None:
        assert decision.problem is not None
        headers = decision.headers | {"Cache-Control": "no-store"}
        super().__init__(decision.problem["status"], decision.problem["detail"], headers)
        self.decision = decision


async def send_denial(request: Request, error: DeniedError) -> Response:
    """Sends the denial of the middlewares: FastAPI(exception_handlers={DeniedError: send_denial})."""
    status, headers, body = build_denial(error.decision, request.headers.get("accept", ""))
    return Response(body, status, headers)


def rate_limit(
    client: AsyncClient, **options: Unpack[Options[Request]]
) -> Callable[..., AsyncIterator[Decision | None]]:
    """Returns a dependency whose value is the decision, or None for a WebSocket or a skipped request.

    To count by user, list the authentication before it in the same `dependencies`. Those run before the parameters.
    """
    validate_client(client, AsyncClient)
    guard = Guard(client._sync, **options)

    # FastAPI also calls the dependencies of a router for its WebSockets, and has no Request for those.
    async def dependency(request: HTTPConnection, response: Response) -> AsyncIterator[Decision | None]:
        call = await guard.async_body(request, *addresses_of(request.scope)) if isinstance(request, Request) else None
        if not call:
            yield None
            return
        guard.record_count(call, request.scope)
        decision = guard.watch(await guard_request(client._sync, call))
        if not decision.allowed:
            request.state.rate_limit = decision
            raise DeniedError(decision)
        for name, value in decision.headers.items():
            response.headers.append(name, value)
        try:
            await asyncio.sleep(decision.delay)
            yield decision
        finally:
            if decision._held:
                await client.settle(decision)

    return dependency
