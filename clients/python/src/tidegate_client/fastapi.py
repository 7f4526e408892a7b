"""A dependency that limits single routes of FastAPI."""

import asyncio
from collections.abc import AsyncIterator, Callable
from typing import Unpack

from fastapi import HTTPException, Request, Response
from fastapi.requests import HTTPConnection

from ._async_client import AsyncClient, sync_client_of
from ._middleware.denial import build_denial
from ._middleware.guard import Guard, validate_client
from ._middleware.options import Options
from ._middleware.origin import Origin
from ._reservations.hold_slot import has_hold
from ._results import Decision

__all__ = ["DeniedError", "rate_limit", "send_denial"]


class DeniedError(HTTPException):
    """A denial. Without the handler `send_denial`, its body is FastAPI's {"detail": ...}."""

    def __init__(self, decision: Decision) -> None:
        assert decision.problem is not None
        headers = decision.headers | {"Cache-Control": "no-store"}
        super().__init__(decision.problem["status"], decision.problem["detail"], headers)
        self.decision = decision


async def send_denial(request: Request, error: DeniedError) -> Response:
    """Respond as the middlewares do. Register it with FastAPI(exception_handlers={DeniedError: send_denial})."""
    denial = build_denial(error.decision, request.headers.get("accept", ""))
    return Response(denial.body, denial.status, denial.headers)


def rate_limit(
    client: AsyncClient, **options: Unpack[Options[Request]]
) -> Callable[..., AsyncIterator[Decision | None]]:
    """Return a dependency whose value is the decision, or None for a WebSocket or a skipped request.

    To count by user, list the authentication before it in the same `dependencies`. Those run before the parameters.
    """
    validate_client(client, AsyncClient)
    guard = Guard(sync_client_of(client), **options)

    # FastAPI also calls the dependencies of a router for its WebSockets, and has no Request for those.
    async def dependency(request: HTTPConnection, response: Response) -> AsyncIterator[Decision | None]:
        call = None
        if isinstance(request, Request):
            call = await guard.build_call_async(request, Origin.from_scope(request.scope))
        if call is None:
            yield None
            return

        decision = await guard.decide_async(call, request.scope)
        if not decision.allowed:
            request.state.rate_limit = decision
            raise DeniedError(decision)

        for name, value in decision.headers.items():
            response.headers.append(name, value)

        try:
            await asyncio.sleep(decision.delay)
            yield decision
        finally:
            if has_hold(decision):
                await client.settle(decision)

    return dependency
